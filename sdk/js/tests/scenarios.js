// The programs that node.test.js runs, each in its own process or worker: `scenarios.js NAME`.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect } from "node:net";
import process from "node:process";
import { pipeline } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";

import { run } from "./conformance.js";
import { directory, importFile, meetpoint, options } from "./package.js";
import { check, collect, equal, fails, readAll, readText, send, streamPair, until } from "./suite/support.js";

const BACKEND = fileURLToPath(new URL("../../python/tests/backend.py", import.meta.url));

const { library } = await importFile("load.js");
const nameOf = (role) => `${role}-${process.pid}`;
const join = (role, more) => meetpoint.join({ ...options, name: nameOf(role), ...more });
const pass = (id) => execFileSync("python3", [BACKEND, "jess", id], { encoding: "utf8" });

/** Creates a self-signed certificate for the loopback address. */
function newIdentity() {
  const command =
    "req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=test " +
    "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
  const pem = execFileSync("openssl", command.split(" "), { encoding: "utf8" });

  const [key, cert] = pem.split(/(?=-----BEGIN)/);
  return { key, cert };
}

async function runSuite(filter) {
  const results = await run(meetpoint, { ...options, pass, filter, log: console.log });
  equal(results.filter(({ error }) => error).map(({ name }) => name), []);
}

function untilCollected() {
  return until(async () => {
    globalThis.gc();
    return (await library()).callSync("count_objects") === 1;
  });
}

async function removeNode() {
  const node = await join("doomed");
  const room = await node.room("lobby");
  const earlier = await node.room("earlier");
  const closed = [node.listen("closed"), earlier.channel("chat")];
  closed[0].close();
  earlier.leave();

  const removed = { kind: "node_ended", code: "removed", message: /removed: the operator removed this node/ };
  const sources = [node.listen("idle"), node.protocol("idle/1"), room, room.channel("chat")];
  const failAll = () => {
    const calls = [...sources.map(collect), node.accept(), node.waitUntilUpgraded()];
    return Promise.all(calls.map((call) => fails(call, removed)));
  };

  const pending = failAll();
  const states = collect(node.states());
  execFileSync(process.env.CLI, ["nodes", "delete", node.id]);
  await Promise.all([pending, node.closed]);

  // Loops that start after the shutdown fail too, but cleanup code does not.
  await failAll();
  await Promise.all([node.suspend(), node.leave()]);
  equal(await Promise.all(closed.map(collect)), [[], []]);

  equal((await states).at(-1), node.state);
  check(removed.message.test(node.state.reason), node.state.reason);
  equal((await collect(node.events())).at(-1).type, "rejected");
}

async function upgradeCluster() {
  const node = await join("alice");
  equal([node.state.network, node.state.isUpgraded], ["PRIVATE", false]);
  const upgrading = node.waitUntilUpgraded();

  execFileSync(process.env.CLI, ["seeds", "put", process.env.PUBLIC_SEED]);
  const { network, isUpgraded, reachability, publicAddress } = await upgrading;
  equal([network, isUpgraded], ["PUBLIC", true]);
  check(reachability === "relay_only" || publicAddress.includes(":"), reachability);
  await node.leave();
}

const scenarios = {
  /** This needs its own server. */
  async operator() {
    await removeNode();
    await upgradeCluster();
  },

  async conformance(filter = "^(?!channels)") {
    // Without the garbage collector's help, every object has to be released explicitly.
    FinalizationRegistry.prototype.register = () => {};

    await runSuite(filter);
    equal((await library()).callSync("count_objects"), 1);
  },

  /** Channels remain readable after leaving, so only the garbage collector can release them. */
  async channels() {
    await runSuite("^channels");
    await untilCollected();
  },

  async removal() {
    const name = nameOf("room");
    const chat = await join("guest").then((node) => node.room(name)).then((room) => room.channel("chat"));
    const room = await (await join("host")).room(name);
    globalThis.gc();

    const guest = await room.nextJoined();
    await room.channel("chat").send(guest, "welcome");
    equal((await chat.receive()).data, "welcome");

    execFileSync(process.env.CLI, ["rooms", "remove", name, guest.name, "--reason", "spam"]);
    const removed = { kind: "refused", code: "removed_from_room", detail: "spam" };
    await fails(collect(chat), removed);
    await fails(chat.broadcast("more"), removed);

    // Nothing refers to the nodes, so they cannot be told to leave.
    process.exit();
  },

  async abandoned() {
    const nodes = await Promise.all([join("a"), join("b")]);
    await streamPair(...nodes).then(([near]) => send(near.writable, "never read"));
    nodes[0].events();
    await Promise.all(nodes.map((node) => node.leave()));

    await untilCollected();
  },

  async idle() {
    const node = await join("idle");

    // An unreferenced timer only fires if something else keeps the process alive.
    await new Promise((resolve) => setTimeout(resolve, 200).unref());
    await node.leave();
    console.log(await meetpoint.load());
  },

  async panic(method) {
    const node = await join("a");
    const [stream] = await streamPair(node, await join("b"));
    const panicked = (action) => fails(action, { kind: "internal", message: /requested by a test/ });

    const pending = [
      node.closed,
      node.accept(),
      collect(node.events()),
      readAll(stream.readable),
      stream.writable.getWriter().closed,
    ].map(panicked);
    await Promise.all([...pending, panicked((await library()).call(method))]);

    await Promise.all([node.dial("b", "chat"), node.leave(), join("c"), () => node.peers].map(panicked));
  },

  async workers() {
    const node = await join("main");

    for (const ending of ["leave", "exit", "terminate"]) {
      const worker = new Worker(new URL(import.meta.url), { argv: ["worker", ending] });
      const exited = once(worker, "exit");
      const stream = await node.dial(nameOf(ending), "greeting", { wait: true });
      equal(await readText(stream.readable), ending);

      if (ending === "terminate") await worker.terminate();
      await exited;
      await stream.closed;
      await until(() => !node.peers.some(({ id }) => id === stream.peer.id));
    }
    await node.leave();
  },

  async worker(ending) {
    const node = await join(ending, { listen: "greeting" });
    await send((await node.listen("greeting").accept()).writable, ending);

    if (ending === "leave") await node.leave();
    if (ending === "exit") process.exit();
  },

  async roots() {
    const identity = newIdentity();
    const unrelated = newIdentity().cert;
    const { port, hostname } = new URL(options.server);
    const proxy = createTlsServer(identity, (socket) => pipeline(socket, connect(port, hostname), socket, () => {}));
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const server = `https://127.0.0.1:${proxy.address().port}`;

    await fails(meetpoint.join({ server, pass, rootCertificates: unrelated }), { message: /certificate/ });
    const node = await meetpoint.join({ server, pass, rootCertificates: [unrelated, identity.cert] });
    await node.leave();
    proxy.close();
  },

  async rendering() {
    globalThis.fetch = process.dlopen = () => process.abort();
    delete globalThis.WebAssembly;

    for (const entry of ["index.js", "index.development.js", "index.node.js?again"]) {
      equal(Object.keys(await importFile(entry)), Object.keys(meetpoint));
    }
  },

  async download() {
    const server = createServer((request, response) => {
      response.writeHead(request.url === "/module" ? 200 : 404, { "Content-Type": "text/plain" });
      response.end(request.url === "/module" ? readFileSync(`${directory}/meetpoint.wasm`) : "");
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${server.address().port}`;

    await fails(meetpoint.load({ wasm: `${url}/missing` }), { kind: "start", message: /missing.*404/ });
    equal(await meetpoint.load({ wasm: `${url}/module` }), "wasm");
    server.close();
  },
};

// If the event loop runs out of work before this completes, the exit code is 13.
await scenarios[process.argv[2]](process.argv[3]);
