// Presents the two directions of a Rust stream as Web Streams.

import type { Handle } from "./bridge.js";
import { MeetpointError, handled } from "./errors.js";
import type { Bytes, Data } from "./options.js";

/** How much data a writable queues before it signals backpressure. */
const WRITE_QUEUE_BYTES = 64 * 1024;
/** Larger chunks are copied in parts, because the memory of a WebAssembly module never shrinks. */
const MAX_WRITE_BYTES = 256 * 1024;

/** The receiving direction. It reads one chunk ahead, and then QUIC's flow control applies. */
export class ReadHalf {
  readonly stream: ReadableStream<Bytes>;
  readonly #handle: Handle;
  readonly #onEnd?: () => void;
  #controller!: ReadableStreamDefaultController<Bytes>;

  constructor(handle: Handle, onEnd?: () => void) {
    this.#handle = handle;
    this.#onEnd = onEnd;
    this.stream = new ReadableStream<Bytes>({
      start: (controller) => {
        this.#controller = controller;
      },
      pull: () => this.#pull(),
      cancel: () => this.#end(),
    });
  }

  /** Stops reading, and reports the end of the stream to the application. */
  close(): void {
    if (!this.#handle.released) this.#controller.close();
    this.#end();
  }

  fail(error: unknown): void {
    if (!this.#handle.released) this.#controller.error(error);
    this.#end();
  }

  async #pull(): Promise<void> {
    try {
      const chunk = await this.#handle.call<Bytes | null>("read");
      if (chunk) this.#controller.enqueue(chunk);
      else this.close();
    } catch (error) {
      this.fail(error);
    }
  }

  #end(): void {
    if (this.#handle.released) return;

    this.#handle.release();
    this.#onEnd?.();
  }
}

/** The sending direction. A write completes when QUIC has accepted its data. */
export class WriteHalf {
  readonly stream: WritableStream<Data>;
  readonly #handle: Handle;
  readonly #onEnd: () => void;
  #controller!: WritableStreamDefaultController;
  #finishing?: Promise<void>;
  #closeError?: MeetpointError;
  #queuedChunks = 0;
  #writtenChunks = 0;
  readonly #onProgress: (() => void)[] = [];

  constructor(handle: Handle, onEnd: () => void) {
    this.#handle = handle;
    this.#onEnd = onEnd;

    const sink: UnderlyingSink<Data> = {
      start: (controller) => {
        this.#controller = controller;
        // The `abort` callback would wait for the current write, which may be blocked.
        controller.signal.addEventListener("abort", () => this.#reset());
      },
      write: (chunk) => this.#write(chunk),
      close: () => this.finish(),
    };
    const size = (chunk: Data) => {
      this.#queuedChunks++;
      return chunk?.byteLength || 1;
    };
    this.stream = new WritableStream(sink, { highWaterMark: WRITE_QUEUE_BYTES, size });
  }

  /** Waits until QUIC has accepted everything that is queued now, or until the stream fails. */
  async flush(): Promise<void> {
    const target = this.#queuedChunks;
    while (this.#writtenChunks < target && !this.#handle.released) {
      await new Promise<void>((resolve) => this.#onProgress.push(resolve));
    }

    // A queued `close` is not visible until the writable gets to it, a few microtasks later.
    await new Promise((resolve) => setTimeout(resolve));
    await Promise.allSettled([this.#finishing]);
  }

  /** Discards a byte stream's incoming data if writes are queued, in case the peer is blocked too. */
  unblockPeer(): void {
    if (this.#writtenChunks < this.#queuedChunks) void handled(this.#handle.call("discard_incoming"));
  }

  /** Sends EOF. Later writes fail with `error`, but closing the writable can still succeed. */
  finish(error?: MeetpointError): Promise<void> {
    this.#closeError ??= error;
    this.#finishing ??= handled(this.#handle.call("finish").finally(() => this.#end(error)));
    return this.#finishing;
  }

  fail(error: MeetpointError): void {
    this.#controller.error(error);
    this.#end(error);
  }

  async #write(chunk: Data): Promise<void> {
    try {
      if (this.#closeError) throw this.#closeError;

      const bytes = toBytes(chunk);
      for (let start = 0; start < bytes.length; start += MAX_WRITE_BYTES) {
        await this.#handle.call("write", bytes.subarray(start, start + MAX_WRITE_BYTES));
      }
    } catch (error) {
      // If the peer has only stopped reading, its response must remain readable. After an invalid
      // chunk, however, the peer must not mistake the partial data for a complete stream.
      if (error instanceof MeetpointError && error.kind !== "argument") this.#end(error);
      else this.#reset();

      this.#controller.signal.throwIfAborted();
      throw error;
    }

    this.#writtenChunks++;
    this.#reportProgress();
  }

  #reset(): void {
    void handled(this.#handle.call("reset"));
    this.#end();
  }

  #end(error?: MeetpointError): void {
    if (this.#handle.released) return;

    this.#handle.release(() => error ?? new MeetpointError("stream", "the stream is closed"));
    this.#reportProgress();
    this.#onEnd();
  }

  #reportProgress(): void {
    for (const resolve of this.#onProgress.splice(0)) resolve();
  }
}

export function toBytes(data: Data): Uint8Array {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (data instanceof ArrayBuffer) return new Uint8Array(data);

  const message =
    `expected binary data, not ${typeof data}; ` +
    "use a TextEncoder for a string, or blob.stream() for a Blob or File";
  throw new MeetpointError("argument", message);
}
