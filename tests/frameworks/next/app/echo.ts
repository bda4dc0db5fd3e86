// The exchange that both the page and the route handler perform.

import { join } from "meetpoint";

import options from "../options.json";

/** The first byte of a stream selects the echo in the SDK's `speed` example. */
const ECHO = "e";

/** Waits for a direct path, and returns the echo of a greeting and the kind of its path. */
export async function echo(name: string, signal: AbortSignal): Promise<string> {
  const node = await join({ ...options, name, signal });

  try {
    const stream = await node.dial("speed", "speed", { signal });
    for await (const path of stream.paths({ signal })) {
      if (path.direct) break;
    }

    await new Blob([ECHO, "hello"]).stream().pipeTo(stream.writable);
    return `${await new Response(stream.readable).text()}, ${stream.path.kind}`;
  } finally {
    await node.leave();
  }
}
