// Opens and accepts the connections of a protocol.

import type { Handle } from "./bridge.js";
import { Connection } from "./connection.js";
import { MeetpointError } from "./errors.js";
import { iterate } from "./iterate.js";
import type { LinkFields } from "./link.js";
import type { AbortOptions, ConnectOptions, PeerRef } from "./options.js";
import { Resource } from "./resource.js";
import type { Scope } from "./scope.js";

/**
 * A named protocol of a node.
 *
 * Iterate over it to accept connections. If several loops do, each connection goes to exactly one
 * of them.
 */
export class Protocol extends Resource {
  readonly #handle: Handle;
  readonly #scope: Scope;
  readonly #close: () => void;

  /** @internal */
  constructor(handle: Handle, scope: Scope, onClose?: () => void) {
    super();
    this.#handle = handle;
    this.#scope = scope;
    this.#close = scope.own((failure) => {
      handle.release(failure ?? (() => new MeetpointError("node_ended", "the protocol or its node is closed")));
      onClose?.();
    });
  }

  /** Connects to a peer that has registered the same protocol. */
  async connect(peer: PeerRef, options: ConnectOptions = {}): Promise<Connection> {
    const input = connectArguments(peer, options);
    const fields = await this.#handle.call<LinkFields>("connect", input, options.signal);
    return new Connection(this.#handle, fields, this.#scope);
  }

  /**
   * Waits for the next connection. Returns null once you have closed the protocol or left the
   * cluster.
   *
   * If the node shuts down for another reason, this method and all loops throw `node_ended`.
   */
  async accept({ signal }: AbortOptions = {}): Promise<Connection | null> {
    const fields = await this.#handle.next<LinkFields>("accept", signal);
    return fields && new Connection(this.#handle, fields, this.#scope);
  }

  /** Unregisters the protocol. Established connections stay open. */
  close(): void {
    this.#close();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Connection> {
    return iterate((signal) => this.accept({ signal }));
  }
}

/** @internal */
export function connectArguments(peer: PeerRef, { wait, timeout }: ConnectOptions): unknown[] {
  if (timeout !== undefined && !(timeout >= 0)) {
    throw new MeetpointError("argument", `invalid timeout ${timeout}: expected milliseconds`);
  }
  return [nameOrId(peer), Boolean(wait), timeout];
}

/** @internal */
export function nameOrId(peer: PeerRef): string {
  return typeof peer === "string" ? peer : peer?.id;
}
