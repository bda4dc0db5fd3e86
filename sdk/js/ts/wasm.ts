// Downloads and instantiates the WebAssembly module.

import { Bridge } from "./bridge.js";
import { MeetpointError } from "./errors.js";
import instantiate, { Session } from "./glue.js";
import type { LoadOptions, Loaded } from "./load.js";
import { takePreconnected } from "./preconnect.js";

type Source = NonNullable<LoadOptions["wasm"]>;

/** @internal */
export const SERVING_HINT =
  "copy node_modules/meetpoint/meetpoint.wasm to your website, and call " +
  '`await load({ wasm: "/meetpoint.wasm" })` with its URL before `join`';

/** @internal */
export async function loadWasm(source: Source, log?: string): Promise<Loaded> {
  await instantiate({ module_or_path: await compile(source) });
  return { backend: "wasm", bridge: new Bridge((notify) => new Session(notify, takePreconnected, log)) };
}

async function compile(source: Source): Promise<WebAssembly.Module> {
  if (typeof source !== "string" && !(source instanceof URL)) return WebAssembly.compile(source);

  try {
    const response = await fetch(source);
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);

    // Compiling during the download requires exactly this type, which many servers do not send.
    return response.headers.get("Content-Type") === "application/wasm"
      ? await WebAssembly.compileStreaming(response)
      : await WebAssembly.compile(await response.arrayBuffer());
  } catch (cause) {
    const message =
      `failed to load ${source} (${cause}); ${SERVING_HINT}. ` +
      "If the page has a content security policy, it must allow 'wasm-unsafe-eval'";
    throw new MeetpointError("start", message, { cause });
  }
}
