// Opens a page's first WebSocket while the module loads, the pass is fetched and the node starts.
//
// This is only an optimization. If the node requests a different URL, it opens its own socket.

import type { JoinOptions } from "./options.js";

/** An older socket is discarded, because the server only waits ten seconds for a join. */
const MAX_AGE_MS = 3000;
/** A server causes at most four events before the node has sent anything. */
const MAX_EVENTS = 8;

/** The socket that no node has taken yet, and the events that it has received. */
let waiting: { socket: WebSocket; events: Event[] } | undefined;

/**
 * Starts connecting if the options contain a single HTTPS server. Returns a function that closes
 * the socket unless a node has taken it.
 *
 * @internal
 */
export function preconnect({ server, cluster = "default" }: JoinOptions): (() => void) | undefined {
  if (waiting || typeof document === "undefined") return;
  if (typeof server !== "string" || !server.startsWith("https:")) return;

  let socket: WebSocket;
  try {
    socket = new WebSocket(`wss://${new URL(server).host}/v1/control?challenge=${cluster}`);
  } catch {
    // The node makes its own attempt, and explains the error.
    return;
  }

  const discard = () => {
    if (waiting?.socket !== socket) return;
    waiting = undefined;
    socket.close();
  };
  const record = (event: Event) => {
    if (waiting?.socket === socket && waiting.events.push(event) > MAX_EVENTS) discard();
  };

  waiting = { socket, events: [] };
  for (const type of ["open", "message", "error", "close"]) socket.addEventListener(type, record);
  setTimeout(discard, MAX_AGE_MS);
  return discard;
}

/**
 * Returns the waiting socket if it has this URL, and repeats its events in a microtask.
 *
 * @internal
 */
export function takePreconnected(url: string): WebSocket | undefined {
  if (!waiting) return;
  const { socket, events } = waiting;
  waiting = undefined;

  // Browsers open one socket at a time, so an unused one would delay the caller's.
  if (socket.url !== new URL(url).href) {
    socket.close();
    return;
  }

  queueMicrotask(() => events.forEach((event) => socket.dispatchEvent(event)));
  return socket;
}
