// The Node.js peer of sdk/python/tests/test_language_pairs.py, which describes the exchange.

import process from "node:process";

import { meetpoint } from "./package.js";
import { checkPattern, decode, encode, equal, pattern, readAll, send } from "./suite/support.js";

const SERVICE = "echo";
const PAYLOAD_BYTES = 2_000_000;

async function respond(node) {
  const { readable, writable, peer } = await node.listen(SERVICE).accept();
  const writer = writable.getWriter();

  await writer.write(encode(peer.name));
  await writer.write(await readAll(readable));
  process.exit();
}

async function request(node, peer) {
  const { readable, writable } = await node.dial(peer, SERVICE, { wait: true });

  let greeting = "";
  for await (const chunk of readable.values({ preventCancel: true })) {
    greeting += decode(chunk);
    if (greeting.length >= node.name.length) break;
  }
  equal(greeting, node.name);

  await send(writable, pattern(PAYLOAD_BYTES));
  checkPattern(await readAll(readable), PAYLOAD_BYTES);
  await node.leave();
}

const [server, joinToken, name, peer] = process.argv.slice(2);
const node = await meetpoint.join({ server, joinToken, name, listen: SERVICE });
await (peer ? request(node, peer) : respond(node));
