// The TCP-like streams of `dial` and `listen`.

import type { Handle } from "./bridge.js";
import { MeetpointError, handled } from "./errors.js";
import { ReadHalf, type WriteHalf } from "./halves.js";
import { iterate } from "./iterate.js";
import { Link, type LinkFields } from "./link.js";
import type { AbortOptions, Bytes, Data } from "./options.js";
import { Resource } from "./resource.js";
import type { Scope } from "./scope.js";

/** @internal */
export interface StreamFields extends LinkFields {
  reader: number;
  writer: number;
}

/**
 * A reliable, bidirectional byte stream to a peer, like a TCP socket.
 *
 * It closes automatically once the writable is closed and the readable has ended or is canceled.
 */
export class Stream extends Link {
  /** The incoming data. Chunks need not match the peer's writes. */
  readonly readable: ReadableStream<Bytes>;
  /** The outgoing data. Closing it sends EOF, and aborting it aborts both directions. */
  readonly writable: WritableStream<Data>;

  readonly #reader: ReadHalf;
  readonly #writer: WriteHalf;

  /** @internal */
  constructor(parent: Handle, fields: StreamFields, scope: Scope) {
    super(parent, fields, scope);

    let openHalves = 2;
    const onEnd = () => {
      if (--openHalves === 0) void handled(this.handle.call("close_gracefully"));
    };
    this.#reader = new ReadHalf(parent.adopt(fields.reader), onEnd);
    this.#writer = this.addWriter(parent.adopt(fields.writer), onEnd);
    this.readable = this.#reader.stream;
    this.writable = this.#writer.stream;
  }

  /**
   * Stops reading, delivers the data that has been written, and closes the stream.
   *
   * If a `pipeTo` is still running, the peer receives truncated data without an error. Await the
   * transfer first, or cancel it with {@link abort}.
   */
  async close(): Promise<void> {
    this.#reader.close();
    this.#writer.unblockPeer();
    await this.flush();

    void this.#writer.finish();
    await this.closed;
  }

  /** Closes both directions immediately and discards unsent data, like a TCP reset. */
  abort(): void {
    const error = new MeetpointError("connection", "the stream was aborted", { closeReason: "closed" });
    void handled(this.handle.call("close", [0, error.message]));

    this.#reader.fail(error);
    this.#writer.fail(error);
  }
}

/**
 * Accepts the streams of a service until you call {@link close}.
 *
 * You can iterate over it. If several loops do, each stream goes to exactly one of them.
 */
export class Listener extends Resource {
  readonly #handle: Handle;
  readonly #scope: Scope;
  readonly #close: () => void;

  /** @internal */
  constructor(handle: Handle, scope: Scope) {
    super();
    this.#handle = handle;
    this.#scope = scope;
    this.#close = scope.own((failure) => handle.release(failure));
  }

  /**
   * Waits for the next stream. Returns null once you have closed the listener or left the cluster.
   *
   * If the node shuts down for another reason, this method and all loops throw `node_ended`.
   */
  async accept({ signal }: AbortOptions = {}): Promise<Stream | null> {
    const fields = await this.#handle.next<StreamFields>("accept", signal);
    return fields && new Stream(this.#handle, fields, this.#scope);
  }

  /** Stops the service and releases its name. Streams that have been accepted stay open. */
  close(): void {
    this.#close();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Stream> {
    return iterate((signal) => this.accept({ signal }));
  }
}
