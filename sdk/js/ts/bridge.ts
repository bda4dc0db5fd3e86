// Turns the flat interface of the Rust module (src/session.rs) into handles and promises.
//
// Each call is a Rust future that this thread polls. A result is produced and delivered in the same
// step, so aborting a call never loses a stream, a datagram or an event.

import { MeetpointError, hasKind } from "./errors.js";

/** Reports that a call should be polled again, or that the module has panicked. */
export type Notify = (callOrPanic: number | string) => void;

/** JSON text or data if a call has completed, and nothing otherwise. */
type Polled = string | Uint8Array | null | undefined;

/** The interface that both the addon and the WebAssembly module implement. */
export interface Session {
  start(call: number, handle: number, method: string, json: string, data: Uint8Array): Polled;
  poll(call: number): Polled;
  cancel(call: number): void;
  release(handle: number): void;
  /** Makes the nodes leave after a panic. The WebAssembly module closes its sockets by itself. */
  close?(): void;
}

/** JSON values, binary data, or both. */
type Input = unknown[] | Uint8Array | Arguments;

interface Arguments {
  values: unknown[];
  data: Uint8Array;
}

interface Pending {
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

const NO_DATA = new Uint8Array();
/** The longest delay that timers support. */
const MAX_DELAY_MS = 2 ** 31 - 1;
/** How many reads and writes may complete without waiting before the event loop gets a turn. */
const MAX_IMMEDIATE_TRANSFERS = 32;

/** This thread's connection to the Rust module. */
export class Bridge {
  /** Releases objects that the application abandoned, such as closed streams with unread data. */
  readonly abandoned = new FinalizationRegistry<number>((id) => this.release(id));
  /** The receiver of calls that need no object. */
  readonly library: Handle = new Handle(this, 0);

  readonly #session: Session;
  readonly #yieldTurn?: () => Promise<void>;
  readonly #pending = new Map<number, Pending>();
  #lastCall = 0;
  #immediateTransfers = 0;
  #keepAlive?: number;
  #panic?: MeetpointError;

  /** `yieldTurn` is needed if data can arrive without the event loop running. */
  constructor(open: (notify: Notify) => Session, yieldTurn?: () => Promise<void>) {
    this.#yieldTurn = yieldTurn;
    this.#session = open((event) => {
      if (typeof event === "string") {
        this.#fail(event);
      } else {
        // WebAssembly notifies from within Rust code, which must not be reentered.
        void Promise.resolve().then(() => this.#poll(event));
      }
    });
  }

  callSync(handle: Handle, method: string, input: Input): unknown {
    const polled = this.#start(++this.#lastCall, handle, method, input);
    if (polled == null) throw this.#fail(`${method} did not complete immediately`);
    return decode(polled);
  }

  call(handle: Handle, method: string, input: Input, signal?: AbortSignal): unknown {
    const call = ++this.#lastCall;
    const polled = this.#start(call, handle, method, input);
    if (polled == null) return this.#wait(call, handle, signal);

    const value = decode(polled);
    const isTransfer = typeof polled !== "string" || !Array.isArray(input);
    if (this.#yieldTurn && isTransfer && ++this.#immediateTransfers > MAX_IMMEDIATE_TRANSFERS) {
      this.#immediateTransfers = 0;
      return this.#yieldTurn().then(() => value);
    }
    return value;
  }

  cancel(call: number, error: unknown): void {
    this.#pending.get(call)?.reject(error);
    this.#enter((session) => session.cancel(call));
  }

  release(id: number): void {
    this.#enter((session) => session.release(id));
  }

  #start(call: number, handle: Handle, method: string, input: Input): Polled {
    const { values, data } = toArguments(input);
    const json = values.length > 0 ? JSON.stringify(values) : "[]";

    if (handle.released) throw this.#panic ?? handle.released();
    const polled = this.#enter((session) => session.start(call, handle.id, method, json, data));
    if (this.#panic) throw this.#panic;
    return polled;
  }

  #wait(call: number, handle: Handle, signal?: AbortSignal): Promise<unknown> {
    // A node always has a call that waits for its shutdown, so Node.js runs until it has left.
    this.#keepAlive ??= setInterval(() => {}, MAX_DELAY_MS);

    const abort = () => this.cancel(call, signal?.reason);
    const finishWith = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
      signal?.removeEventListener("abort", abort);
      handle.calls.delete(call);
      this.#remove(call);
      settle(outcome);
    };

    return new Promise((resolve, reject) => {
      this.#pending.set(call, { resolve: finishWith(resolve), reject: finishWith(reject) });
      handle.calls.add(call);
      signal?.addEventListener("abort", abort);
    });
  }

  #remove(call: number): void {
    this.#pending.delete(call);
    if (this.#pending.size === 0) {
      clearInterval(this.#keepAlive);
      this.#keepAlive = undefined;
    }
  }

  #poll(call: number): void {
    const pending = this.#pending.get(call);
    if (!pending) return;

    const polled = this.#enter((session) => session.poll(call));
    try {
      if (polled != null) pending.resolve(decode(polled));
    } catch (error) {
      pending.reject(error);
    }
  }

  /** Runs Rust code, unless a panic has left it in an unknown state. */
  #enter<T>(action: (session: Session) => T): T | undefined {
    try {
      return this.#panic ? undefined : action(this.#session);
    } catch (error) {
      this.#fail(String(error));
      return undefined;
    }
  }

  #fail(cause: string): MeetpointError {
    this.#panic ??= new MeetpointError(
      "internal",
      `internal error in the Meetpoint library: ${cause}; reload the page or restart the process`,
    );
    for (const pending of this.#pending.values()) pending.reject(this.#panic);

    this.#session.close?.();
    return this.#panic;
  }
}

/** A reference to a Rust object. */
export class Handle {
  readonly id: number;
  /** The calls that have not completed yet. */
  readonly calls = new Set<number>();
  /** Set once the handle is released. It creates the error with which further calls fail. */
  released?: () => MeetpointError;
  readonly #bridge: Bridge;

  constructor(bridge: Bridge, id: number) {
    this.id = id;
    this.#bridge = bridge;
    bridge.abandoned.register(this, id, this);
  }

  /** Takes ownership of an object that a call has returned. */
  adopt(id: number): Handle {
    return new Handle(this.#bridge, id);
  }

  /** Calls a method that never waits. */
  callSync<T = void>(method: string, input: Input = []): T {
    return this.#bridge.callSync(this, method, input) as T;
  }

  async call<T = void>(method: string, input: Input = [], signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    return this.#bridge.call(this, method, input, signal) as T;
  }

  /**
   * Returns the next item of a sequence, or null if the application has closed the object or its
   * node. Throws if the node has shut down for another reason.
   */
  async next<T>(method: string, signal?: AbortSignal): Promise<T | null> {
    try {
      return await this.call<T | null>(method, [], signal);
    } catch (error) {
      if (hasKind(error, "node_ended") && !error.unexpected) return null;
      throw error;
    }
  }

  /** Drops the object. Its pending and later calls fail with `error`. */
  release(error = () => new MeetpointError("node_ended", "the object is closed")): void {
    if (this.released) return;

    this.released = error;
    for (const call of this.calls) this.#bridge.cancel(call, error());

    this.#bridge.abandoned.unregister(this);
    this.#bridge.release(this.id);
  }
}

function toArguments(input: Input): Arguments {
  if (Array.isArray(input)) return { values: input, data: NO_DATA };
  return ArrayBuffer.isView(input) ? { values: [], data: input } : input;
}

function decode(polled: string | Uint8Array): unknown {
  // The addon returns a Buffer, whose `slice` and `toString` behave differently.
  if (typeof polled !== "string") return new Uint8Array(polled.buffer, polled.byteOffset, polled.length);

  const { value, error } = JSON.parse(polled) as { value?: unknown; error?: MeetpointError };
  if (error) throw new MeetpointError(error.kind, error.message, error);
  return value;
}
