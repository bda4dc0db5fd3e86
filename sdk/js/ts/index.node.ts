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

  const isFile = source instanceof URL && source.protocol === "file:";
  return loadWasm(isFile ? await readFile(source) : source, log);
}
