// Asynchronous iterators over incoming items.

import type { Handle } from "./bridge.js";

/**
 * Iterates over the subscription that a method returns. A released object yields nothing, and
 * throws if its node has shut down unexpectedly.
 */
export function subscribe<T>(source: Handle, method: string, signal?: AbortSignal): AsyncIterableIterator<T> {
  const error = source.released?.();
  if (error) return iterate<T>(async () => (error.unexpected ? Promise.reject(error) : null));

  const items = source.adopt(source.callSync(method));
  return iterate((stopped) => items.next<T>("next", stopped), () => items.release(), signal);
}

/** Iterates over copies of items that are already known. */
export function replay<T>(items: T[]): AsyncIterableIterator<T> {
  const remaining = structuredClone(items);
  return iterate(async () => remaining.shift() ?? null);
}

/**
 * Calls `next` until it returns null, and calls `finish` once when the iteration stops.
 *
 * Unlike with a generator, `return` takes effect before the first item and interrupts a wait.
 */
export function iterate<T>(
  next: (signal: AbortSignal) => Promise<T | null>,
  finish?: () => void,
  signal?: AbortSignal,
): AsyncIterableIterator<T> {
  const stopped = new AbortController();
  const stop = (): IteratorResult<T> => {
    signal?.removeEventListener("abort", stop);
    if (!stopped.signal.aborted) {
      stopped.abort();
      finish?.();
    }
    return { done: true, value: undefined };
  };

  signal?.addEventListener("abort", stop);
  if (signal?.aborted) stop();

  return {
    async next() {
      try {
        stopped.signal.throwIfAborted();
        const value = await next(stopped.signal);
        return value === null ? stop() : { done: false, value };
      } catch (error) {
        const end = stop();
        signal?.throwIfAborted();
        if (error === stopped.signal.reason) return end;
        throw error;
      }
    },
    return: async () => stop(),
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
