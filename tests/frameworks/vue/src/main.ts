// A page that only accesses the package's objects through Vue's reactive state.

import { type Node, load } from "meetpoint";
import { createApp, h, onMounted, reactive, ref } from "vue";

import { echo, start } from "./echo.js";

/** Each of these calls would throw if Vue had wrapped its object in a proxy. */
async function useOtherObjects(alice: Node, bob: Node): Promise<void> {
  const state = reactive({
    room: await alice.room(alice.name),
    protocol: alice.protocol("game/1"),
    listener: alice.listen("idle"),
    events: alice.events(),
  });
  await state.events.next();
  state.listener.close();

  const inbox = reactive((await bob.room(alice.name)).channel("chat"));
  bob.protocol("game/1");
  const member = reactive(await state.room.nextJoined());
  const connection = reactive(await state.protocol.connect(member));

  await reactive(state.room.channel("chat")).send(member, "hello");
  await reactive(inbox.messages()).next();

  const halves = reactive(await connection.openBi());
  await halves.writable.close();
  await halves.readable.cancel();
  connection.close();
  await connection.closed;
}

async function run(): Promise<string> {
  const wasm = new URLSearchParams(location.search).get("wasm");
  if (wasm) await load({ wasm });

  // This also checks that the value of a ref keeps its type.
  const node: Node = ref(await start("alice")).value;
  await useOtherObjects(node, await start("bob"));

  const stream = reactive(await node.dial("speed", "speed"));
  for await (const path of reactive(stream.paths())) {
    if (path.direct) break;
  }
  return `${await echo(stream)}, ${stream.path.kind}`;
}

createApp({
  setup() {
    const result = ref("");
    onMounted(async () => {
      result.value = await run().catch(String);
    });
    return () => h("output", result.value);
  },
}).mount("main");
