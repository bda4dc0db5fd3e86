// Sends data between two nodes. Arguments: server URL, join token.

import assert from "node:assert/strict";
import process from "node:process";

import { join, load } from "meetpoint";

const [server, joinToken] = process.argv.slice(2);
assert.equal(await load(), "native");

const alice = await join({ server, joinToken, name: "js-alice", portMapping: false });
const bob = await join({ server, joinToken, name: "js-bob", portMapping: false });
const listener = bob.listen("greet");

const { writable } = await alice.dial("js-bob", "greet");
await new Blob(["hello"]).stream().pipeTo(writable);

const { readable } = await listener.accept();
assert.equal(await new Response(readable).text(), "hello");

await alice.leave();
await bob.leave();
