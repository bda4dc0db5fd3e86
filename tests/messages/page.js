// Runs the JavaScript member in a page, and keeps its output for the test.

import { join, load } from 'meetpoint';

import { runMember } from './member.mjs';

let lines = '';
/** @type {unknown} */
let failure;
/** @type {WebAssembly.Memory} */
let memory;

// The SDK does not expose its memory.
const { instantiate } = WebAssembly;
WebAssembly.instantiate = async (module, imports) => {
  const instance = await instantiate(module, imports);
  memory = instance.exports.memory;
  return instance;
};

/**
 * @param {object} options
 * @param {number} roomSize
 * @param {string | null} log
 */
export async function start(options, roomSize, log) {
  await load({ log: log ?? 'info' });
  const node = await join(options);
  runMember(node, roomSize, (line) => (lines += `${line}\n`)).catch((error) => (failure = error));
}

export function output() {
  if (failure) throw failure;
  return lines;
}

export const memoryBytes = () => memory.buffer.byteLength;
