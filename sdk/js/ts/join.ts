// Starts nodes, and fetches their passes.

import type { Handle } from "./bridge.js";
import { MeetpointError, handled } from "./errors.js";
import { snakeCase } from "./events.js";
import { library } from "./load.js";
import { Node, type NodeFields } from "./node.js";
import type { FetchPass, JoinOptions } from "./options.js";
import { preconnect } from "./preconnect.js";

/** The options that the Rust module expects in seconds. */
const DURATIONS: string[] = [
  "datagramMaxAge",
  "detours",
  "giveUpAfter",
  "linger",
  "pathLossTimeout",
  "startTimeout",
] satisfies (keyof JoinOptions)[];

/**
 * Starts a node, and waits until it has joined its cluster.
 *
 * The node runs, and keeps a Node.js process alive, until you call {@link Node.leave}.
 *
 * @example
 * const node = await join({
 *   server: "https://meet.example.org",
 *   pass: (id) => fetch(`/pass/${id}`).then((response) => response.text()),
 * });
 */
export async function join(options: JoinOptions): Promise<Node> {
  if (typeof options !== "object" || options === null) {
    throw new MeetpointError("argument", "join expects an object, such as { server, pass }");
  }
  const { pass, signal, ...rest } = options;
  if (pass !== undefined && typeof pass !== "function") {
    throw new MeetpointError("argument", "pass must be a function that returns a JWT for a node ID");
  }

  const settings = Object.entries(rest).flatMap(([name, value]) => toSettings(name, value));

  signal?.throwIfAborted();
  const discardSocket = preconnect(options);
  try {
    return await start(settings, pass, signal);
  } finally {
    discardSocket?.();
  }
}

async function start(settings: [string, string][], pass?: FetchPass, signal?: AbortSignal): Promise<Node> {
  const root = await unlessAborted(library(), signal);
  const starter = root.adopt(root.callSync("starter"));
  const ended = new AbortController();
  const stop = () => {
    ended.abort();
    starter.release();
  };
  if (pass) void handled(servePasses(starter, pass, ended.signal));

  try {
    const fields = await starter.call<NodeFields>("join", [settings, Boolean(pass)], signal);
    const node = new Node(root.adopt(fields.handle), fields);
    node.closed.then(stop, stop);
    return node;
  } catch (error) {
    stop();
    throw error;
  }
}

/** Generates a private key in PEM format for the `key` option. Its holder can act as that node. */
export async function newKey(): Promise<string> {
  return (await library()).callSync<string>("new_key");
}

function toSettings(name: string, value: unknown): [string, string][] {
  // A missing or empty value would silently turn the verification off.
  if (["trustIssuer", "trustPeer"].includes(name) && Object.keys(value ?? {}).length === 0) {
    throw new MeetpointError("argument", `${name} is empty; omit it to trust the server instead`);
  }
  if (value === undefined || value === null) return [];

  if (name === "metadata" || name === "trustPeer") {
    return Object.entries(value).map((entry) => [snakeCase(name), entry.join("=")]);
  }

  if (name === "rootCertificates" && Array.isArray(value) && value.length === 0) {
    throw new MeetpointError("argument", "rootCertificates is empty; omit it to trust the system's roots");
  }

  if (DURATIONS.includes(name)) {
    if (typeof value !== "number" || !Number.isFinite(value) || value < 0) {
      throw new MeetpointError("argument", `invalid ${name} ${value}: expected milliseconds`);
    }
    return [[snakeCase(name), String(value / 1000)]];
  }

  // The Rust module would accept such a name, but would read a duration in the wrong unit.
  if (name.includes("_")) throw new MeetpointError("argument", `unknown option ${name}: use camel case`);
  return [value].flat().map((item) => [snakeCase(name), String(item)]);
}

async function servePasses(starter: Handle, fetchPass: FetchPass, signal: AbortSignal): Promise<void> {
  for (;;) {
    const [request, id] = await starter.call<[number, string]>("next_pass_request", [], signal);
    void handled(respond(starter.adopt(request), id, fetchPass, signal));
  }
}

async function respond(request: Handle, id: string, fetchPass: FetchPass, ended: AbortSignal) {
  const waiting = new AbortController();
  const stop = () => {
    request.release();
    waiting.abort();
  };
  request.call("finished", [], ended).then(stop, stop);

  try {
    const pass: unknown = await fetchPass(id, { signal: waiting.signal });
    if (typeof pass !== "string") throw new TypeError(`pass must return a string, not ${typeof pass}`);
    request.callSync("resolve", [pass]);
  } catch (error) {
    request.callSync("reject", [String(error)]);
  }
}

function unlessAborted<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason);
    signal?.addEventListener("abort", abort);
    void promise.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
  });
}
