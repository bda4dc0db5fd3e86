// @ts-check
// The page's side of `meetpoint-bench pages`. Its peer is sdk/examples/speed.rs, or another page.

import { join, load } from 'meetpoint';

/** @typedef {import('meetpoint').Stream} Stream */

const PEER = 'speed';
const CHUNK_BYTES = 64 * 1024;
const PLAIN_BUFFER_BYTES = 1024 * 1024;

/** @type {import('meetpoint').Node} */
let node;
/** @type {RTCPeerConnection} */
let plainConnection;
/** @type {RTCDataChannel} */
let plainChannel;

/**
 * Joins, and returns the milliseconds for loading the module, from `join` to the first response,
 * and from then until the path is direct.
 *
 * @param {Parameters<typeof join>[0]} options
 */
export async function start(options) {
  const started = performance.now();
  await load();
  const loaded = performance.now();

  node = await join(options);
  const stream = await node.dial(PEER, PEER);
  const direct = whenDirect(stream).then(() => performance.now());
  await send(stream, 'e!');
  const { done } = await stream.readable.getReader().read();
  if (done) throw new Error('the peer did not respond');
  const responded = performance.now();

  return [loaded - started, responded - loaded, Math.max(0, (await direct) - responded)];
}

/**
 * Returns the rate in Mbit/s.
 *
 * @param {number} seconds
 */
export async function download(seconds) {
  const stream = await begin('d');
  const reader = stream.readable.getReader();

  let bytes = 0;
  const started = performance.now();
  while (performance.now() - started < 1000 * seconds) {
    const { value } = await reader.read();
    if (!value) throw new Error('the peer closed the stream');
    bytes += value.length;
  }

  end(stream);
  return rate(bytes, performance.now() - started);
}

/**
 * Returns the rate in Mbit/s, as reported by the receiver.
 *
 * @param {number} seconds
 */
export async function upload(seconds) {
  const stream = await begin('u');
  // The upload ends when the stream is aborted.
  zeros().pipeTo(stream.writable).catch(() => {});

  const reader = stream.readable.getReader();
  const reports = [];
  while (reports.length < 8 * seconds) {
    const { value } = await reader.read();
    if (!value) throw new Error('the peer closed the stream');
    reports.push(...value);
  }

  end(stream);
  const bytes = new DataView(Uint8Array.from(reports).buffer).getBigUint64(8 * (seconds - 1));
  return rate(Number(bytes), 1000 * seconds);
}

/**
 * Joins as the peer of another page's `start` and `download`.
 *
 * @param {Parameters<typeof join>[0]} options
 */
export async function serve(options) {
  node = await join({ ...options, name: PEER, listen: PEER });

  void (async () => {
    // A download fails when the other page aborts it.
    for await (const stream of node.listen(PEER)) respond(stream).catch(() => {});
  })();
}

export function leave() {
  return node.leave();
}

/**
 * Creates a plain reliable data channel, and returns its offer or answer. The side that answers
 * sends data from the first message on.
 *
 * @param {string} stunServer
 * @param {RTCSessionDescriptionInit} [offer]
 */
export async function describePlainChannel(stunServer, offer) {
  plainConnection = new RTCPeerConnection({ iceServers: [{ urls: `stun:${stunServer}` }] });
  plainChannel = plainConnection.createDataChannel('plain', { negotiated: true, id: 0 });
  plainChannel.binaryType = 'arraybuffer';

  if (offer) {
    plainChannel.bufferedAmountLowThreshold = PLAIN_BUFFER_BYTES / 2;
    plainChannel.onmessage = plainChannel.onbufferedamountlow = () => {
      while (plainChannel.bufferedAmount < PLAIN_BUFFER_BYTES) plainChannel.send(new Uint8Array(16 * 1024));
    };
    await plainConnection.setRemoteDescription(offer);
  }

  await plainConnection.setLocalDescription();
  while (!plainConnection.localDescription?.sdp.includes('typ srflx')) {
    await new Promise((resolve) => (plainConnection.onicecandidate = resolve));
  }
  return plainConnection.localDescription;
}

/**
 * Returns the rate in Mbit/s.
 *
 * @param {RTCSessionDescriptionInit} answer
 * @param {number} seconds
 */
export async function downloadOverPlainChannel(answer, seconds) {
  const opened = new Promise((resolve) => (plainChannel.onopen = resolve));
  await plainConnection.setRemoteDescription(answer);
  await opened;

  let bytes = 0;
  const started = performance.now();
  plainChannel.onmessage = ({ data }) => (bytes += data.byteLength);
  plainChannel.send('start');
  await new Promise((resolve) => setTimeout(resolve, 1000 * seconds));
  return rate(bytes, performance.now() - started);
}

/** @param {Stream} stream */
async function respond(stream) {
  const { value } = await stream.readable.getReader().read();

  if (new TextDecoder().decode(value) === 'd') await zeros().pipeTo(stream.writable);
  else await send(stream, '!');
}

function zeros() {
  return new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(CHUNK_BYTES)) });
}

/** @param {string} test */
async function begin(test) {
  const stream = await node.dial(PEER, PEER);
  await whenDirect(stream);
  await send(stream, test);
  return stream;
}

/** @param {Stream} stream */
function end(stream) {
  if (!stream.path.direct) throw new Error('the stream has left its direct path');
  stream.abort();
}

/** @param {Stream} stream */
async function whenDirect(stream) {
  for await (const path of stream.paths()) {
    if (path.direct) return;
  }
  throw new Error('the stream was closed before its path became direct');
}

/**
 * @param {Stream} stream
 * @param {string} text
 */
async function send(stream, text) {
  const writer = stream.writable.getWriter();
  await writer.write(new TextEncoder().encode(text));
  writer.releaseLock();
}

/**
 * @param {number} bytes
 * @param {number} ms
 */
function rate(bytes, ms) {
  return (8 * bytes) / (1000 * ms);
}
