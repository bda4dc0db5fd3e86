// @ts-check
// One member in the `pages` case of `meetpoint-bench room-messages`.

import { join } from 'meetpoint';

/** @typedef {{ startMs: number, intervalMs: number, idleMs: number, count: number, size: number }} Schedule */

/** @type {{ from: string, number: number, latencyMs: number }[]} */
export const arrivals = [];

/** @type {import('meetpoint').Node} */
let node;
/** @type {import('meetpoint').Room} */
let room;
/** @type {import('meetpoint').Channel} */
let channel;
/** @type {Promise<unknown>} */
let finished;

/** All browsers run on one machine, so they derive this time from the same clock. */
const now = () => performance.timeOrigin + performance.now();

/** @param {Parameters<typeof join>[0]} options */
export async function enter(options) {
  node = await join(options);
  room = await node.room('bench');
  channel = room.channel('bench');

  void (async () => {
    while (await node.accept()) {
      // The peer closes the connection once it has seen a direct path.
    }
  })();
}

/**
 * Opens the channel's connections, and waits until their paths are direct.
 *
 * @param {number} others
 */
export async function connect(others) {
  for (let index = 0; index < others; index++) {
    const member = await room.nextJoined();
    await channel.send(member, 'hello');

    const connection = await node.connect(member);
    for await (const path of connection.paths()) {
      if (path.direct) break;
    }
    if (!connection.path.direct) throw new Error(node.explain(member));
    connection.close();
  }
  await channel.flush();
}

/** @param {Schedule} settings */
export function schedule(settings) {
  finished = Promise.all([send(settings), receive(settings)]);
}

export async function finish() {
  await finished;
}

/** @param {Schedule} settings */
async function send({ startMs, intervalMs, count, size }) {
  for (let number = 0; number < count; number++) {
    const due = startMs + number * intervalMs;
    const message = new DataView(new ArrayBuffer(size));
    message.setUint32(0, number);
    message.setFloat64(4, due);

    while (now() < due) await new Promise((resolve) => setTimeout(resolve, Math.ceil(due - now())));
    await channel.broadcast(message);
  }
}

/** @param {Schedule} settings */
async function receive({ count, idleMs }) {
  const expected = count * room.members.length;
  const idle = new AbortController();
  let lastCount = 0;
  const watchdog = setInterval(() => {
    if (arrivals.length === lastCount) idle.abort();
    lastCount = arrivals.length;
  }, idleMs);

  try {
    for await (const { from, data } of channel.messages({ signal: idle.signal })) {
      if (typeof data === 'string') continue;

      const message = new DataView(data.buffer, data.byteOffset);
      arrivals.push({ from: from.id, number: message.getUint32(0), latencyMs: now() - message.getFloat64(4) });
      if (arrivals.length === expected) break;
    }
  } catch (error) {
    if (!idle.signal.aborted) throw error;
  } finally {
    clearInterval(watchdog);
  }
}
