// The entry point for Node.js, which prefers the native addon and falls back to WebAssembly.

import { readFile } from "node:fs/promises";
import process from "node:process";
import { setImmediate } from "node:timers/promises";
import { isMainThread } from "node:worker_threads";

import { Bridge, type Notify, type Session } from "./bridge.js";
import { MeetpointError } from "./errors.js";
import { findInstallation, nodeRequire } from "./installation.js";
import { type LoadOptions, type Loaded, setLoader } from "./load.js";
import { loadWasm } from "./wasm.js";

export * from "./api.js";

interface Addon {
  Session: new (notify: Notify) => Session & { exit(isMainThread: boolean): void };
}

type WsClient = new (...parameters: unknown[]) => {
  on(event: string, listener: () => void): void;
  close(): void;
  terminate(): void;
};

/** Limits the closing handshake, for which `ws` would keep the process alive for 30 seconds. */
const CLOSE_TIMEOUT_MS = 1000;

setLoader(async (options) => {
  const backend = process.env.MEETPOINT_BACKEND;
  if (backend === "wasm") return loadFallback(options);
  if (backend === "native") return loadNative();
  if (backend) {
    throw new MeetpointError("argument", `invalid MEETPOINT_BACKEND "${backend}": use native or wasm`);
  }

  try {
    return loadNative();
  } catch (error) {
    const fallback = await loadFallback(options);
    process.emitWarning(
      `Meetpoint could not load its native addon (${String(error).split("\n")[0]}), so it uses ` +
        "WebAssembly and relays all connections. The server then needs --admit-relayed or an " +
        "allowed origin, and a certificate that Node.js trusts (see NODE_EXTRA_CA_CERTS). " +
        "Set MEETPOINT_BACKEND=wasm to hide this warning.",
    );
    return fallback;
  }
});

function loadNative(): Loaded {
  const addon = nodeRequire()(findInstallation().addon) as Addon;

  const open = (notify: Notify) => {
    const session = new addon.Session(notify);
    // QUIC runs in this process, so unsent data would be lost in `process.exit`.
    process.once("exit", () => session.exit(isMainThread));
    return session;
  };
  return { backend: "native", bridge: new Bridge(open, setImmediate) };
}

async function loadFallback({ wasm, log }: LoadOptions): Promise<Loaded> {
  const source = wasm ?? (await readFile(findInstallation().wasm));

  // Node.js has a global WebSocket since version 22.
  if (typeof WebSocket === "undefined") {
    Object.assign(globalThis, { WebSocket: webSocketClass() });
  }

  const isFile = source instanceof URL && source.protocol === "file:";
  return loadWasm(isFile ? await readFile(source) : source, log);
}

function webSocketClass(): WsClient {
  let Client: WsClient;
  try {
    Client = nodeRequire()("ws") as WsClient;
  } catch (cause) {
    const message = "this version of Node.js has no WebSocket; run `npm install ws`, or use Node.js 22";
    throw new MeetpointError("start", message, { cause });
  }

  return class extends Client {
    constructor(...parameters: unknown[]) {
      super(...parameters);
      // Unlike in a browser, an error event without a listener would terminate the process.
      this.on("error", () => {});
    }

    override close(): void {
      super.close();
      AbortSignal.timeout(CLOSE_TIMEOUT_MS).addEventListener("abort", () => this.terminate());
    }
  };
}
