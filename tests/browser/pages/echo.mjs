// @ts-check
// Nodes that use the echo service of sdk/examples/speed.rs, and also provide it.

import { join } from 'meetpoint';

export * as meetpoint from 'meetpoint';

const SERVICE = 'speed';
const ECHO = Uint8Array.of('e'.charCodeAt(0));
const CHUNK_BYTES = 16 * 1024;
const MAX_UNECHOED_BYTES = 256 * 1024;
const POLL_INTERVAL_MS = 20;

/** @type {Record<string, import('meetpoint').Node>} */
export const nodes = {};

/** The stream that each node has dialed last. @type {Record<string, Echo>} */
export const echoes = {};

/** Every data channel that the SDK has created. @type {RTCDataChannel[]} */
export const channels = [];

/** Every WebAssembly memory that the SDK has created. @type {WebAssembly.Memory[]} */
export const memories = [];

/** Every WebSocket that the SDK has created. @type {WebSocket[]} */
export const sockets = [];

/** Whether each finished request for `/healthz` has succeeded. @type {boolean[]} */
export const polls = [];

globalThis.fetch = new Proxy(fetch, {
  apply(send, _, args) {
    /** @type {Promise<Response>} */
    const response = Reflect.apply(send, globalThis, args);
    if (String(args[0]).endsWith('/healthz')) {
      response.then(({ ok }) => polls.push(ok), () => polls.push(false));
    }
    return response;
  },
});

globalThis.WebSocket = new Proxy(WebSocket, {
  construct(target, args) {
    const socket = Reflect.construct(target, args);
    sockets.push(socket);
    return socket;
  },
});

RTCPeerConnection.prototype.createDataChannel = new Proxy(RTCPeerConnection.prototype.createDataChannel, {
  apply(create, connection, args) {
    channels.push(Reflect.apply(create, connection, args));
    return channels.at(-1);
  },
});

WebAssembly.instantiate = new Proxy(WebAssembly.instantiate, {
  async apply(instantiate, namespace, args) {
    const result = await Reflect.apply(instantiate, namespace, args);
    memories.push((result.instance ?? result).exports.memory);
    return result;
  },
});

/**
 * @param {string} name
 * @param {Parameters<typeof join>[0]} options
 */
export async function start(name, options) {
  nodes[name] = await join({ name, listen: SERVICE, pathLossTimeout: 600_000, ...options });
  serve(nodes[name]).catch(console.error);
  return nodes[name].id;
}

/**
 * Starts `alice`, but delays the download of the module until an event of the first WebSocket.
 *
 * @param {Parameters<typeof join>[0]} options
 * @param {string} event
 * @param {boolean} expires Whether the timers that `join` sets immediately may fire.
 */
export function startWithSlowDownload(options, event, expires) {
  const { fetch, setTimeout } = globalThis;
  globalThis.fetch = async (url) => {
    await new Promise((resolve) => sockets[0].addEventListener(event, resolve));
    return fetch(url);
  };
  if (!expires) Object.assign(globalThis, { setTimeout() {} });

  const starting = start('alice', options);
  Object.assign(globalThis, { fetch, setTimeout });
  return starting;
}

/**
 * @param {string} name
 * @param {string} peer
 */
export async function dial(name, peer) {
  echoes[name] = new Echo(await nodes[name].dial(peer, SERVICE));
  await echoes[name].write(ECHO);
}

/**
 * Joins as a new node, exchanges some data with the peer, and leaves.
 *
 * @param {string} peer
 * @param {Parameters<typeof join>[0]} options
 */
export async function visit(peer, options) {
  const name = `visitor-${Object.keys(nodes).length}`;
  await start(name, options);
  try {
    await dial(name, peer);
    echoes[name].begin();
    await echoes[name].finish();
  } finally {
    await nodes[name].leave();
  }
}

/**
 * Runs `worker.mjs`, and returns its result.
 *
 * @param {Parameters<typeof join>[0]} options
 */
export function visitFromWorker(options) {
  const worker = new Worker(new URL('worker.mjs', import.meta.url), { type: 'module' });
  worker.postMessage({ url: import.meta.resolve('meetpoint'), options });

  return new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = reject;
  });
}

/** Closes the open data channels, and returns their number. */
export function closeChannels() {
  const open = channels.filter((channel) => channel.readyState === 'open');
  for (const channel of open) channel.close();
  return open.length;
}

/** @param {number} ms */
export function blockMainThread(ms) {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

/** @param {import('meetpoint').Node} node */
async function serve(node) {
  for await (const { readable, writable } of node.listen(SERVICE)) {
    let skipped = ECHO.length;
    const payload = new TransformStream({
      transform(chunk, controller) {
        controller.enqueue(chunk.subarray(skipped));
        skipped = 0;
      },
    });
    readable.pipeThrough(payload).pipeTo(writable).catch(console.error);
  }
}

/**
 * Returns a byte of the test data, which does not repeat within 4 GiB.
 *
 * @param {number} offset
 */
function byteAt(offset) {
  return Math.imul(offset, 0x9e3779b1) >>> 24;
}

/** A stream to an echo service. */
class Echo {
  sent = 0;
  received = 0;
  /** The kinds of path that the stream has used, in order. @type {string[]} */
  paths = [];
  #isFinishing = false;
  /** @type {Promise<unknown> | undefined} */
  #transfer;
  /** @type {(value?: unknown) => void} */
  #onProgress = () => {};
  /** @type {number[]} */
  #unread = [];
  #reader;
  #writer;

  /** @param {import('meetpoint').Stream} stream */
  constructor(stream) {
    this.stream = stream;
    this.#reader = stream.readable.getReader();
    this.#writer = stream.writable.getWriter();
    this.#recordPaths().catch(console.error);
  }

  /** @param {ArrayLike<number>} bytes */
  write(bytes) {
    return this.#writer.write(Uint8Array.from(bytes));
  }

  /** @param {number} length */
  async read(length) {
    while (this.#unread.length < length) {
      const { value } = await this.#reader.read();
      if (!value) throw new Error('the peer closed the stream');
      for (const byte of value) this.#unread.push(byte);
    }
    return this.#unread.splice(0, length);
  }

  /** Starts a transfer, which keeps data in flight and verifies each byte until `finish` is called. */
  begin() {
    this.#transfer = Promise.all([this.#send(), this.#verify()]);
  }

  /**
   * Waits until this many bytes that have not been sent yet have come back.
   *
   * @param {number} bytes
   */
  async advance(bytes) {
    const goal = this.sent + bytes;
    while (this.received < goal) {
      await Promise.race([this.#transfer, new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))]);
    }
  }

  async finish() {
    this.#isFinishing = true;
    await this.#transfer;
    if (this.received !== this.sent) throw new Error(`sent ${this.sent} bytes, received ${this.received}`);
  }

  async #send() {
    while (!this.#isFinishing) {
      const chunk = new Uint8Array(CHUNK_BYTES).map((_, index) => byteAt(this.sent + index));
      this.sent += CHUNK_BYTES;
      await this.#writer.write(chunk);

      while (this.sent - this.received > MAX_UNECHOED_BYTES) {
        await new Promise((resolve) => (this.#onProgress = resolve));
      }
    }
    await this.#writer.close();
  }

  async #verify() {
    for (;;) {
      const { value } = await this.#reader.read();
      if (!value) return;

      for (const byte of value) {
        if (byte !== byteAt(this.received)) throw new Error(`wrong byte at offset ${this.received}`);
        this.received += 1;
      }
      this.#onProgress();
    }
  }

  async #recordPaths() {
    for await (const { kind } of this.stream.paths()) {
      if (kind !== this.paths.at(-1)) this.paths.push(kind);
    }
  }
}
