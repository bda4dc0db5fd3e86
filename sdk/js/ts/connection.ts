// QUIC connections, with their streams and datagrams.

import type { Handle } from "./bridge.js";
import { handled, hasKind } from "./errors.js";
import { ReadHalf, toBytes } from "./halves.js";
import { Link } from "./link.js";
import type { AbortOptions, Bytes, Data } from "./options.js";

/** A stream of a {@link Connection}. Its two directions are independent of each other. */
export interface BidirectionalStream {
  /** The incoming data. Canceling it makes the peer's writes fail. */
  readable: ReadableStream<Bytes>;
  /** The outgoing data. Closing it sends EOF, and aborting it makes the peer's reads fail. */
  writable: WritableStream<Data>;
}

/** One kind of incoming item. */
interface Incoming<T> {
  receive(signal?: AbortSignal): Promise<T>;
  /** The items that were still waiting when the connection closed. */
  remaining: T[];
}

/**
 * An encrypted QUIC connection to a peer, which stays open until either side closes it.
 *
 * Streams and datagrams that arrived before it closed can still be accepted and read. After that,
 * the methods reject with an error of kind `connection`.
 */
export class Connection extends Link {
  readonly #bidirectional: Incoming<[Handle, Handle]> = {
    receive: (signal) => this.#pair("accept_bi", signal),
    remaining: [],
  };
  readonly #unidirectional: Incoming<Handle> = {
    receive: async (signal) => this.handle.adopt(await this.handle.call("accept_uni", [], signal)),
    remaining: [],
  };
  readonly #datagrams: Incoming<Bytes> = {
    receive: (signal) => this.handle.call("read_datagram", [], signal),
    remaining: [],
  };
  #isClosed = false;

  /** The maximum size of a datagram in bytes, or null if none can be sent. */
  get maxDatagramSize(): number | null {
    return this.#isClosed ? null : this.handle.callSync("max_datagram_size");
  }

  /** Opens a bidirectional stream. The peer is not notified until you write to it. */
  async openBi({ signal }: AbortOptions = {}): Promise<BidirectionalStream> {
    return this.#wrap(await this.#pair("open_bi", signal));
  }

  /** Opens a stream for sending only. The peer is not notified until you write to it. */
  async openUni({ signal }: AbortOptions = {}): Promise<WritableStream<Data>> {
    return this.addWriter(this.handle.adopt(await this.handle.call("open_uni", [], signal))).stream;
  }

  /** Waits for the peer's next bidirectional stream. */
  async acceptBi({ signal }: AbortOptions = {}): Promise<BidirectionalStream> {
    return this.#wrap(await this.#next(this.#bidirectional, signal));
  }

  /** Waits for the peer's next unidirectional stream. */
  async acceptUni({ signal }: AbortOptions = {}): Promise<ReadableStream<Bytes>> {
    return new ReadHalf(await this.#next(this.#unidirectional, signal)).stream;
  }

  /** Sends a message of at most {@link maxDatagramSize} bytes, which may be lost or reordered. */
  sendDatagram(message: Data): void {
    this.handle.callSync("send_datagram", toBytes(message));
  }

  /** Waits for the next datagram. If more than 1 MiB is waiting, the oldest ones are dropped. */
  readDatagram({ signal }: AbortOptions = {}): Promise<Bytes> {
    return this.#next(this.#datagrams, signal);
  }

  /** Closes the connection immediately, so data may be lost. The peer receives both arguments. */
  close(code = 0, message = ""): void {
    if (!this.#isClosed) this.handle.callSync("close", [code, message]);
  }

  /** Delivers the data that has been written, and then closes the connection. */
  async closeGracefully(): Promise<void> {
    await this.flush();
    void handled(this.handle.call("close_gracefully"));
    await this.closed;
  }

  /** @internal */
  protected override async beforeRelease(): Promise<void> {
    this.#isClosed = true;

    // Taking these items now frees the Rust connection without waiting for the garbage collector.
    const drain = async (incoming: Incoming<unknown>) => {
      for (;;) incoming.remaining.push(await incoming.receive());
    };
    await Promise.allSettled([this.#bidirectional, this.#unidirectional, this.#datagrams].map(drain));
  }

  async #next<T>(incoming: Incoming<T>, signal?: AbortSignal): Promise<T> {
    try {
      if (!this.#isClosed) return await incoming.receive(signal);
    } catch (error) {
      if (signal?.aborted || !hasKind(error, "connection")) throw error;
    }

    await this.closed;
    signal?.throwIfAborted();
    return incoming.remaining.shift() ?? incoming.receive();
  }

  async #pair(method: string, signal?: AbortSignal): Promise<[Handle, Handle]> {
    const [reader, writer] = await this.handle.call<[number, number]>(method, [], signal);
    return [this.handle.adopt(reader), this.handle.adopt(writer)];
  }

  #wrap([reader, writer]: [Handle, Handle]): BidirectionalStream {
    return { readable: new ReadHalf(reader).stream, writable: this.addWriter(writer).stream };
  }
}
