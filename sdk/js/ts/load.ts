// Loads the Rust module on first use, so that importing the package has no effect.

import type { Bridge, Handle } from "./bridge.js";
import { MeetpointError } from "./errors.js";

/** The implementation in use: the Node.js addon or the WebAssembly module. */
export type Backend = "native" | "wasm";

/** Options for {@link load}. They only apply to the WebAssembly module. */
export interface LoadOptions {
  /** The URL or the contents of `meetpoint.wasm`, if it is not next to the package's scripts. */
  wasm?: string | URL | ArrayBuffer | ArrayBufferView<ArrayBuffer>;
  /**
   * Writes log messages to the console. Only test builds contain `debug` messages. The addon reads
   * the environment variable `MEETPOINT_LOG` instead.
   */
  log?: "error" | "warn" | "info" | "debug";
}

/** @internal */
export interface Loaded {
  backend: Backend;
  bridge: Bridge;
}

let loader: (options: LoadOptions) => Promise<Loaded>;
let loading: Promise<Loaded> | undefined;

/**
 * Loads the implementation, and returns which one is in use.
 *
 * `join` does this automatically. Call it yourself to start the download earlier or to set options.
 * Only the options of the first successful call take effect.
 */
export async function load(options: LoadOptions = {}): Promise<Backend> {
  return (await loadOnce(options)).backend;
}

/** @internal */
export function setLoader(platformLoader: typeof loader): void {
  loader = platformLoader;
}

/** @internal */
export async function library(): Promise<Handle> {
  return (await loadOnce({})).bridge.library;
}

function loadOnce(options: LoadOptions): Promise<Loaded> {
  loading ??= loader(options).catch((cause: unknown) => {
    loading = undefined;
    if (cause instanceof MeetpointError) throw cause;
    throw new MeetpointError("start", `failed to load Meetpoint: ${cause}`, { cause });
  });
  return loading;
}
