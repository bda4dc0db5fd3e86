// The entry point for pages, workers and production bundles.

import { MeetpointError } from "./errors.js";
import { setLoader } from "./load.js";
import { SERVING_HINT, loadWasm } from "./wasm.js";

export * from "./api.js";

setLoader(({ wasm, log }) => loadWasm(wasm ?? defaultUrl(), log));

function defaultUrl(): URL {
  try {
    // Most bundlers recognize this form of `new URL`, and copy the file to their output.
    return new URL("./meetpoint.wasm", import.meta.url);
  } catch (cause) {
    const message = `your bundler has not included meetpoint.wasm; ${SERVING_HINT}`;
    throw new MeetpointError("start", message, { cause });
  }
}
