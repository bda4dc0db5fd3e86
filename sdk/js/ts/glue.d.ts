// The code that wasm-bindgen generates from src/wasm.rs.

import type * as bridge from "./bridge.js";

export default function instantiate(options: { module_or_path: WebAssembly.Module }): Promise<unknown>;

export const Session: new (
  notify: bridge.Notify,
  takePreconnected: (url: string) => WebSocket | undefined,
  log?: string,
) => bridge.Session;
