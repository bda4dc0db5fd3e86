// @ts-check
// The chat's wire format. A message is a line of text. A file is the line `SIZE NAME`, followed by
// the file's contents. Both have size limits, because peers are not trusted.

/** @import { Bytes } from '/meetpoint/index.js' */

/** Received files are kept in memory. */
export const MAX_FILE_BYTES = 100e6;
const MAX_LINE_LENGTH = 4096;

/** @param {string} text */
export function encodeMessage(text) {
  return new TextEncoder().encode(`${text}\n`);
}

/**
 * @param {ReadableStream<Bytes>} readable
 * @param {(text: string) => void} onMessage
 */
export function decodeMessages(readable, onMessage) {
  let incomplete = '';
  const splitter = new WritableStream({
    write(text) {
      const lines = (incomplete + text).split('\n');
      if (lines.some((line) => line.length > MAX_LINE_LENGTH)) throw new Error('a message is too long');

      incomplete = lines.pop() ?? '';
      lines.forEach(onMessage);
    },
  });
  return readable.pipeThrough(new TextDecoderStream()).pipeTo(splitter);
}

/** @param {File} file */
export function encodeFile(file) {
  return new Blob([`${file.size} ${encodeURIComponent(file.name)}\n`, file]).stream();
}

/** @param {ReadableStream<Bytes>} readable */
export async function decodeFile(readable) {
  let receivedBytes = 0;
  const limiter = new TransformStream({
    transform(chunk, controller) {
      receivedBytes += chunk.length;
      if (receivedBytes > MAX_LINE_LENGTH + MAX_FILE_BYTES) throw new Error('a file is too large');
      controller.enqueue(chunk);
    },
  });
  const blob = await new Response(readable.pipeThrough(limiter)).blob();

  const [header] = (await blob.slice(0, MAX_LINE_LENGTH).text()).split('\n');
  const [size, name] = header.split(' ');
  const file = new File([blob.slice(header.length + 1)], decodeURIComponent(name));
  if (String(file.size) !== size) throw new Error(`${file.name} is incomplete`);
  return file;
}
