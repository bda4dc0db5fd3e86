// Assertions and helpers that work in every runtime.

export const encode = (text) => new TextEncoder().encode(text);
export const decode = (bytes) => new TextDecoder().decode(bytes);

export function check(condition, description) {
  if (!condition) throw new Error(`check failed: ${description}`);
}

export function equal(actual, expected) {
  const text = JSON.stringify(actual);
  check(text === JSON.stringify(expected), `expected ${JSON.stringify(expected)}, but got ${text}`);
}

/** Checks that a promise or a function fails with these fields, and returns the error. */
export async function fails(action, fields = {}) {
  try {
    await (typeof action === "function" ? action() : action);
  } catch (error) {
    for (const [name, expected] of Object.entries(fields)) {
      const matches = expected instanceof RegExp ? expected.test(error[name]) : error[name] === expected;
      check(matches, `expected ${name} ${expected}, but got ${error[name]} in ${error}`);
    }
    return error;
  }
  throw new Error(`expected an error with ${JSON.stringify(fields)}`);
}

/** Starts a call, aborts it, and checks that it rejects with the signal's reason. */
export async function aborts(call) {
  const controller = new AbortController();
  const pending = call({ signal: controller.signal });
  controller.abort();
  check((await fails(pending)) === controller.signal.reason, "a pending call is aborted");

  const late = call({ signal: controller.signal });
  check((await fails(late)) === controller.signal.reason, "an aborted signal prevents the call");
}

export async function until(condition) {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 10));
}

export async function collect(iterable) {
  const items = [];
  for await (const item of iterable) items.push(item);
  return items;
}

export async function readAll(readable) {
  return new Uint8Array(await new Blob(await collect(readable)).arrayBuffer());
}

export const readText = async (readable) => decode(await readAll(readable));

/** Writes text or data, followed by EOF. */
export async function send(writable, data) {
  const writer = writable.getWriter();
  await writer.write(typeof data === "string" ? encode(data) : data);
  await writer.close();
}

export async function writeForever(writer, onProgress) {
  const chunk = new Uint8Array(16 * 1024);
  for (;;) {
    await writer.write(chunk);
    onProgress?.(chunk.length);
  }
}

export function pattern(length) {
  return new Uint8Array(length).map((_, index) => index % 251);
}

export function checkPattern(bytes, length) {
  equal(bytes.length, length);
  equal(bytes.findIndex((byte, index) => byte !== index % 251), -1);
}

/** Returns both ends of a new stream. */
export async function streamPair(from, to) {
  const listener = to.listen("pair");
  try {
    return await Promise.all([from.dial(to.name, "pair"), listener.accept()]);
  } finally {
    listener.close();
  }
}

/** Returns both ends of a new connection. */
export function connectionPair(from, to) {
  return Promise.all([from.connect(to), to.accept()]);
}
