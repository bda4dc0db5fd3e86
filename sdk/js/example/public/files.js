// @ts-check
// File transfers. Each one has its own connection, so that messages do not have to wait for it.
//
// One stream carries the file's name and size as JSON, and a second one its contents. The receiver
// responds with one byte for each percent. The sender cannot count its own writes instead, because
// they complete as soon as the data is buffered.

/** @import { Bytes, Connection, Protocol, RoomMember } from '/meetpoint/index.js' */
import * as view from './view.js';

/** Received files are kept in memory. */
const MAX_FILE_BYTES = 100e6;
const MAX_DESCRIPTION_BYTES = 4096;

/**
 * @param {Protocol} protocol
 * @param {RoomMember[]} members
 * @param {File} file
 */
export function sendFile(protocol, members, file) {
  if (file.size > MAX_FILE_BYTES) return view.showNotice(`${file.name} is larger than ${MAX_FILE_BYTES / 1e6} MB`);

  const entry = view.showFile(null, file);
  entry.offer(file);
  for (const member of members) {
    entry.track(`To ${view.nameOf(member)}`, async (onProgress) => {
      const connection = await protocol.connect(member);
      await upload(connection, file, onProgress).finally(() => connection.close());
    });
  }
}

/** @param {Protocol} protocol */
export async function receiveFiles(protocol) {
  for await (const connection of protocol) {
    receiveFile(connection).catch(console.warn).finally(() => connection.closeGracefully());
  }
}

/**
 * @param {Connection} connection
 * @param {File} file
 * @param {(percent: number) => void} onProgress
 */
async function upload(connection, file, onProgress) {
  const description = JSON.stringify({ name: file.name, size: file.size });
  await new Blob([description]).stream().pipeTo(await connection.openUni());

  const { readable, writable } = await connection.openBi();
  const [confirmed] = await Promise.all([read(readable, 100, onProgress), file.stream().pipeTo(writable)]);
  if (confirmed.size < 100) throw new Error('the file did not arrive completely');
}

/** @param {Connection} connection */
async function receiveFile(connection) {
  const description = await read(await connection.acceptUni(), MAX_DESCRIPTION_BYTES);
  const { name, size } = JSON.parse(await description.text());
  const isValid = typeof name === 'string' && Number.isInteger(size) && size >= 0 && size <= MAX_FILE_BYTES;
  if (!isValid) throw new Error('the file has an invalid name or size');

  const entry = view.showFile(connection.peer, { name, size });
  await entry.track('Received', async (onProgress) => entry.offer(await download(connection, size, onProgress)));
}

/**
 * @param {Connection} connection
 * @param {number} size
 * @param {(percent: number) => void} onProgress
 */
async function download(connection, size, onProgress) {
  const { readable, writable } = await connection.acceptBi();
  const writer = writable.getWriter();
  let confirmed = 0;

  /** @param {number} percent */
  async function confirm(percent) {
    await writer.write(new Uint8Array(percent - confirmed));
    confirmed = percent;
    onProgress(percent);
  }

  // The last percent confirms that the stream has ended with the announced size.
  const contents = await read(readable, size, (bytes) => confirm(Math.floor((99 * bytes) / size)));
  if (contents.size < size) throw new Error('the file did not arrive completely');
  await confirm(100);
  await writer.close();
  return contents;
}

/**
 * Reads a whole stream. There is a limit, because peers are not trusted.
 *
 * @param {ReadableStream<Bytes>} readable
 * @param {number} maxBytes
 * @param {(bytes: number) => void | Promise<void>} [onProgress]
 */
async function read(readable, maxBytes, onProgress) {
  /** @type {Bytes[]} */
  const chunks = [];
  let bytes = 0;

  await readable.pipeTo(new WritableStream({
    write(chunk) {
      bytes += chunk.length;
      if (bytes > maxBytes) throw new Error(`the peer sent more than ${maxBytes} bytes`);

      chunks.push(chunk);
      return onProgress?.(bytes);
    },
  }));
  return new Blob(chunks);
}
