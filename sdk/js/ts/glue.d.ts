// The code that wasm-bindgen generates from src/wasm.rs.

import type * as bridge from "./bridge.js";

export default function instantiate(options: {
  module_or_path: WebAssembly.Module;
}): Promise<WebAssembly.Exports>;

export function isBusy(): boolean;
export function warmUp(): void;

export const Session: new (
  notify: bridge.Notify,
  takePreconnected: (url: string) => WebSocket | undefined,
  log?: string,
) => bridge.Session;
