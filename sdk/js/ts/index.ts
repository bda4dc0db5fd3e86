// The entry point for pages, workers and production bundles.

import { setLoader } from "./load.js";
import { loadWasm } from "./wasm.js";

export * from "./api.js";

// Bundlers recognize this form of `new URL`, and copy the file to their output.
setLoader(({ wasm, log }) => loadWasm(wasm ?? new URL("./meetpoint.wasm", import.meta.url), log));
