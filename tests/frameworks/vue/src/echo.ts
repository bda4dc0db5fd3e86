// The exchange that both the page and the Node.js program perform.

import { type Node, type Stream, join } from "meetpoint";

import options from "../options.json";

/** The first byte of a stream selects the echo in the SDK's `speed` example. */
const ECHO = "e";

export function start(role: string): Promise<Node> {
  return join({ ...options, name: `${role}-${Date.now()}` });
}

export async function echo(stream: Stream): Promise<string> {
  await new Blob([ECHO, "hello"]).stream().pipeTo(stream.writable);
  return new Response(stream.readable).text();
}
