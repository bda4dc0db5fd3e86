// What streams and connections have in common: a peer, a path and a close reason.

import type { Handle } from "./bridge.js";
import { type CloseInfo, type CloseReason, MeetpointError, handled } from "./errors.js";
import { WriteHalf } from "./halves.js";
import { subscribe } from "./iterate.js";
import type { AbortOptions } from "./options.js";
import { Resource } from "./resource.js";
import type { Scope } from "./scope.js";

/** The authenticated identity of a peer. */
export interface PeerIdentity {
  /** The peer's public key. Prefer it for authorization, because a name can be reassigned. */
  id: string;
  name: string;
  /** The user who owns the peer, according to the server or to a verified pass. */
  owner: string | null;
  /** The peer's tags, according to the server or to a verified pass. */
  tags: string[];
  /** The capabilities that the peer has declared itself. */
  capabilities: string[];
}

/** The network path to a peer. */
export interface PathInfo {
  /** Whether traffic goes to the peer directly, via a relay or via another node. */
  kind: "direct" | "relayed" | "detour";
  /** Whether the kind is `direct`. */
  direct: boolean;
  /** The round-trip time of the latest connectivity check, in milliseconds. */
  rtt: number;
  /** The address from which the peer's packets arrive. */
  remote: string;
  /** How long it took to establish the path, in milliseconds. */
  elapsed: number;
}

/** The statistics of a connection. Byte counts include QUIC's headers. */
export interface ConnectionStats {
  /** QUIC's current estimate of the round-trip time, in milliseconds. */
  rtt: number;
  sentPackets: number;
  lostPackets: number;
  sentBytes: number;
  receivedBytes: number;
  /** The number of outgoing datagrams that were dropped because of congestion. */
  droppedDatagrams: number;
  /** The server flag that raises the relay's rate limit, if that limit is dropping packets. */
  relayLimit: string | null;
}

/** @internal */
export interface LinkFields {
  handle: number;
  peer: PeerIdentity;
}

/** The base class of `Stream` and `Connection`. */
export abstract class Link extends Resource {
  /** The node at the other end. */
  readonly peer: PeerIdentity;
  /** Resolves when the connection has closed for any reason. Only a panic rejects it. */
  readonly closed: Promise<CloseInfo>;

  /** @internal */
  protected readonly handle: Handle;
  readonly #writers = new Set<WriteHalf>();
  #final?: { path: PathInfo; stats: ConnectionStats; error: MeetpointError };

  /** @internal */
  constructor(parent: Handle, fields: LinkFields, scope: Scope) {
    super();
    this.peer = fields.peer;
    this.handle = parent.adopt(fields.handle);

    scope.links.add(this);
    this.closed = handled(this.#watch().finally(() => scope.links.delete(this)));
    this.closed.catch((panic: MeetpointError) => {
      for (const writer of this.#writers) writer.fail(panic);
    });
  }

  /** The current path. It can change at any time without interrupting streams. */
  get path(): PathInfo {
    return this.#final?.path ?? this.handle.callSync("path");
  }

  /** A snapshot of the statistics. */
  get stats(): ConnectionStats {
    return this.#final?.stats ?? this.handle.callSync("stats");
  }

  /** Why the connection closed, or null if it is still open. */
  get closeReason(): CloseReason | null {
    return this.#final ? this.#final.error.closeReason : this.handle.callSync("close_reason");
  }

  /**
   * Yields the current path and then each change, until the connection closes.
   *
   * @example
   * for await (const { kind, rtt } of stream.paths()) {
   *   status.textContent = `${kind}, ${Math.round(rtt)} ms`;
   * }
   */
  paths({ signal }: AbortOptions = {}): AsyncIterableIterator<PathInfo> {
    return subscribe(this.handle, "paths", signal);
  }

  /**
   * Hands the queued writes to QUIC, and closes the connection if that takes too long.
   * @internal
   */
  async flush(): Promise<void> {
    if (this.#writers.size === 0) return;

    const flushed = new AbortController();
    void handled(this.handle.call("close_when_stalled", [], flushed.signal));
    await Promise.all([...this.#writers].map((writer) => writer.flush()));
    flushed.abort();
  }

  /** @internal */
  protected addWriter(handle: Handle, onEnd?: () => void): WriteHalf {
    const writer = new WriteHalf(handle, () => {
      this.#writers.delete(writer);
      onEnd?.();
    });

    this.#writers.add(writer);
    if (this.#final) writer.fail(this.#final.error);
    return writer;
  }

  /**
   * Called after the connection has closed, and before its handle is released.
   * @internal
   */
  protected async beforeRelease(): Promise<void> {}

  async #watch(): Promise<CloseInfo> {
    const fields = await this.handle.call<MeetpointError & { closeReason: CloseReason }>("closed");
    const { closeReason: reason, message, transient, peerClose } = fields;
    const error = new MeetpointError(fields.kind, message, fields);
    this.#final = { path: this.path, stats: this.stats, error };

    // A peer that has read everything may close first, which must not make `writer.close` fail.
    const isRegular = reason === "peer_left" || (peerClose?.code === 0 && !peerClose.message);
    for (const writer of this.#writers) {
      if (isRegular) void writer.finish(error);
      else writer.fail(error);
    }

    await this.beforeRelease();
    this.handle.release(() => error);
    return { reason, message, transient, peerClose };
  }
}
