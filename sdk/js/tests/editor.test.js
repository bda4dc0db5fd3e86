// Tests the code of sdk/js/example/editor.md. GUIDE_DIRECTORY is where Yjs has been installed.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { env } from "node:process";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import { meetpoint, options } from "./package.js";
import { until } from "./suite/support.js";

const guide = readFileSync(new URL("../example/editor.md", import.meta.url), "utf8");
for (const [, name, code] of guide.matchAll(/<!-- file: (\S+) -->\n```js\n(.*?)^```$/gms)) {
  writeFileSync(`${env.GUIDE_DIRECTORY}/${name}`, code);
}

const importFile = (name) => import(`${pathToFileURL(env.GUIDE_DIRECTORY)}/${name}`);
const { share } = await importFile("share.mjs");
const Y = await importFile("node_modules/yjs/dist/yjs.mjs");

async function enter(context, content = "") {
  const node = await meetpoint.join({ ...options, name: `editor-${crypto.randomUUID()}` });
  const room = await node.room(context.name);
  const doc = new Y.Doc();
  doc.getText().insert(0, content);

  const shared = share(doc, room);
  context.after(() => Promise.all([node.leave(), shared]));
  return { node, room, text: doc.getText() };
}

const hasLength = (length, ...editors) => until(() => editors.every(({ text }) => text.length === length));

test("documents and changes of several megabytes arrive", async (context) => {
  const alice = await enter(context, "a".repeat(20_000_000));
  const bob = await enter(context, "b");
  await hasLength(20_000_001, alice, bob);

  alice.text.insert(7, "🦀".repeat(1_000_000));
  bob.text.delete(0, 10);
  await hasLength(21_999_991, alice, bob);
  assert.ok(alice.text.toString() === bob.text.toString());
});

test("a change that has only reached one member spreads to the others", async (context) => {
  const editors = await Promise.all(["a", "b", "c"].map((content) => enter(context, content)));
  const [alice, bob, carol] = editors;
  await hasLength(3, ...editors);

  // This is what remains of a broadcast if its sender crashes.
  const channel = alice.room.channel("document");
  channel.broadcast = (data) => channel.send(bob.node, data);
  alice.text.insert(0, "last words");
  await hasLength(13, bob);
  await alice.node.leave();

  await hasLength(13, carol);
  assert.equal(carol.text.toString(), bob.text.toString());
});
