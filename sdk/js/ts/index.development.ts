// The entry point for development servers.
//
// Vite's development server moves the JavaScript files of a dependency into a cache directory,
// where relative URLs no longer work. This entry point therefore imports the module as Base64 text.

import { setLoader } from "./load.js";
import { loadWasm } from "./wasm.js";

export * from "./api.js";

setLoader(async ({ wasm, log }) => loadWasm(wasm ?? (await embeddedModule()), log));

async function embeddedModule(): Promise<BufferSource> {
  const text = atob((await import("./embedded.js")).default);

  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index++) {
    bytes[index] = text.charCodeAt(index);
  }
  return bytes;
}
