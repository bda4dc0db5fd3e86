// A Node.js program, which is bundled in each module format.

import { load } from "meetpoint";

import { echo, start } from "./echo.js";

async function main(): Promise<void> {
  const node = await start("program");
  const stream = await node.dial("speed", "speed");

  console.log(`${await echo(stream)}, ${await load()}`);
  await node.leave();
}

void main();
