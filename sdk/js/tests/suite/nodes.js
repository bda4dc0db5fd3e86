// Tests of joining, leaving, events and rooms.

import {
  aborts, check, collect, connectionPair, equal, fails, readText, send, streamPair, until,
} from "./support.js";

const WITHOUT_TOKEN = { name: undefined, joinToken: undefined };

async function find(events, matches) {
  for (;;) {
    const { value, done } = await events.next();
    check(!done, `an event matches ${matches}`);
    if (matches(value)) return value;
  }
}

export default {
  async "invalid options are rejected"({ meetpoint, join }) {
    await fails(meetpoint.join("http://localhost"), { kind: "argument" });
    await fails(join({ colour: "red" }), { kind: "argument", message: /colour/ });
    await fails(join({ startTimeout: "soon" }), { kind: "argument", message: /startTimeout/ });
    await fails(join({ pass: "a.b.c" }), { kind: "argument" });
    await fails(join({ key: "not a key" }), { kind: "start", message: /key/ });
    await fails(join({ portMapping: "off" }), { kind: "start", message: /`true` or `false`/ });
    await fails(join({ rootCertificates: [] }), { kind: "argument", message: /empty/ });
    await fails(join({ trustIssuer: undefined }), { kind: "argument", message: /empty/ });
    await fails(join({ trustPeer: {} }), { kind: "argument", message: /empty/ });
    await fails(join({ rootCertificates: "ca.pem" }), { kind: "start", message: /root.certificates/ });
    await fails(join({ joinToken: undefined }), { kind: "rejected", transient: false });

    // Only a node without credentials gets a random name, with which it reaches the server.
    await fails(join({ name: undefined }), { kind: "start", message: /name/ });
    await fails(join(WITHOUT_TOKEN), { kind: "rejected" });
  },

  async "maxPeers is enforced and counted"({ join, bob }) {
    const hub = await join({ maxPeers: 1 });
    const [held] = await connectionPair(bob, hub);
    equal(hub.limitsReached, {});

    await fails(hub.connect(await join({})), { kind: "refused", message: /max_peers/ });
    held.close();
    await hub.leave();
    check(hub.limitsReached.max_peers > 0, "the count is available after leaving");
  },

  async "a key determines the ID"({ meetpoint, join }) {
    const key = await meetpoint.newKey();
    const first = await join({ key });
    await first.leave();

    equal((await join({ key, name: first.name })).id, first.id);
  },

  async "fetching a pass is retried, and the pass sets the owner"({ join, pass, bob }) {
    const ids = [];
    const flaky = (id) => {
      if (ids.push(id) === 1) throw new Error("the backend is down");
      return pass(id);
    };
    const node = await join({ ...WITHOUT_TOKEN, pass: flaky });
    equal(ids, [node.id, node.id]);

    const [, far] = await connectionPair(node, bob);
    equal([far.peer.name, typeof far.peer.owner], [node.name, "string"]);
  },

  async "join reports why there is no pass"({ join }) {
    const joining = join({ ...WITHOUT_TOKEN, pass: async () => ({}), startTimeout: 2000 });
    await fails(joining, { kind: "no_server", message: /must return a string/ });
  },

  async "aborting join aborts the request for a pass"({ join }) {
    await aborts(join);

    const controller = new AbortController();
    let request;
    const pass = (_, { signal }) => {
      request = signal;
      controller.abort();
      return new Promise(() => {});
    };
    await fails(join({ ...WITHOUT_TOKEN, pass, signal: controller.signal }), { name: "AbortError" });
    await until(() => request.aborted);
  },

  async "events report peers that come and go"({ join, alice }) {
    await aborts((options) => collect(alice.events(options)));
    const events = alice.events();
    const { value: first } = await events.next();
    equal([first.type, first.id, first.cluster], ["joined", alice.id, alice.cluster]);

    const node = await join();
    const { peer } = await find(events, ({ type, peer }) => type === "peer_joined" && peer.id === node.id);
    equal(Object.keys(peer).sort(), ["class", "id", "name", "relayed"]);
    check(alice.peers.some(({ name }) => name === node.name), "the peer is listed");

    await node.leave();
    await find(events, ({ type, id }) => type === "peer_left" && id === node.id);

    const rest = collect(events);
    await events.return();
    await rest;
  },

  async "leave ends everything that is waiting"({ join }) {
    const node = await join();
    const events = collect(node.events());
    const sequences = [node.listen("idle"), node.protocol("idle/1"), await node.room(node.name)].map(collect);
    const accepting = node.accept();
    const dialing = fails(node.dial("nobody", "chat", { wait: true }), { kind: "node_ended" });

    await Promise.all([node.leave(), node.leave(), node.closed, dialing]);
    equal(await Promise.all([accepting, ...sequences]), [null, [], [], []]);
    equal((await events).at(-1), { type: "left" });
    await fails(node.connect("nobody"), { kind: "node_ended" });
    await fails(() => node.listen("late"), { kind: "node_ended" });
  },

  async "the state follows an outage and a shutdown"({ join }) {
    const node = await join();
    const states = node.states();
    const { value: first } = await states.next();
    equal([first.server, first.reason], ["connected", null]);
    equal(Object.keys(first).sort(), ["isUpgraded", "nat", "network", "publicAddress", "reachability", "reason", "server"]);

    await node.suspend();
    const away = await find(states, ({ server }) => server === "disconnected");
    check(away.reason && !away.isUpgraded, JSON.stringify(away));
    await aborts((options) => node.waitUntilUpgraded(options));
    await aborts((options) => collect(node.states(options)));

    await Promise.all([fails(node.waitUntilUpgraded(), { kind: "node_ended", code: null }), node.leave()]);
    equal([node.state.server, node.state.reason], ["ended", "the node has left the cluster"]);
    equal([(await collect(states)).at(-1), await collect(node.states())], [node.state, [node.state]]);
    equal((await collect(node.events())).at(-1), { type: "left" });
  },

  async "a stream survives suspend and resume"({ join, bob }) {
    const node = await join({ pathLossTimeout: 180_000 });
    const [near, far] = await streamPair(node, bob);
    await node.suspend();
    await until(() => !bob.peers.some(({ id }) => id === node.id));

    await send(near.writable, "awake");
    await node.resume();
    equal(await readText(far.readable), "awake");
  },

  async "a room reports its members"({ alice, bob }) {
    const room = await alice.room(alice.name);
    await aborts((options) => room.nextJoined(options));
    await fails(alice.room(alice.name), { kind: "argument", message: /share that Room/ });

    const other = await bob.room(alice.name, { metadata: { team_name: "red" } });
    const member = await room.nextJoined();
    equal([member.id, member.metadata, room.members], [bob.id, { team_name: "red" }, [member]]);

    other.leave();
    const event = await room.next();
    equal([event.type, event.member.id], ["left", bob.id]);

    const waiting = fails(room.nextJoined(), { kind: "node_ended" });
    room.leave();
    await waiting;
    equal([room.members, await room.next()], [[], null]);
  },

  async "each loop over a room receives every event"({ alice, bob }) {
    const name = `${alice.name}-loops`;
    const room = await alice.room(name);
    const expectEvent = async (loop, type) => {
      const { value } = await loop.next();
      equal([value.type, value.member.id], [type, bob.id]);
    };

    const first = room[Symbol.asyncIterator]();
    const other = await bob.room(name);
    await expectEvent(first, "joined");
    const second = room[Symbol.asyncIterator]();
    await expectEvent(second, "joined");

    other.leave();
    await Promise.all([expectEvent(first, "left"), expectEvent(second, "left")]);
    await aborts((options) => collect(room.events(options)));

    const waiting = collect(first);
    room.leave();
    equal([await waiting, await collect(second), await collect(room)], [[], [], []]);
  },

  async "a room can be entered immediately after aborting or leaving"({ alice }) {
    const name = `${alice.name}-again`;
    const controller = new AbortController();
    const aborted = fails(alice.room(name, { signal: controller.signal }), { name: "AbortError" });
    controller.abort();

    const room = await alice.room(name);
    const idleLoop = room.events();
    room.leave();
    (await alice.room(name)).leave();
    await Promise.all([aborted, collect(idleLoop)]);
  },

  async "explain describes the path to a peer"({ join, bob }) {
    const node = await join({ portMapping: false });
    const [near] = await connectionPair(node, bob);

    for (const peer of [bob.name, near.peer]) {
      const text = node.explain(peer);
      check(text.includes(bob.name) && /direct|relay/.test(text), text);
    }
    await fails(() => node.explain(), { kind: "argument", message: /peer/ });
  },
};
