// The tests that every implementation must pass: the addon, and WebAssembly in browsers and Node.js.
//
// The server's default cluster must have no access rules, and must admit pages.

import channels from "./suite/channels.js";
import connections from "./suite/connections.js";
import nodes from "./suite/nodes.js";
import streams from "./suite/streams.js";

/** This only detects a hang, and must be long enough for a heavily loaded machine. */
const TEST_TIMEOUT_MS = 180_000;

/**
 * Runs the tests whose names match `filter`, and returns `{ name, error, ms }` for each.
 *
 * `pass` returns a pass for a node ID. All further options are passed to `join`.
 */
export async function run(meetpoint, { pass, filter = "", log, timeout = TEST_TIMEOUT_MS, ...options }) {
  const unhandled = [];
  const onUnhandled = (event) => unhandled.push(event.reason);
  // Node.js has no such event, but exits with an error.
  globalThis.addEventListener?.("unhandledrejection", onUnhandled);

  const started = [];
  const join = async (overrides) => {
    const name = `js-${Math.random().toString(36).slice(2)}`;
    const node = await meetpoint.join({ ...options, name, ...overrides });
    started.push(node);
    return node;
  };
  const leaveAll = (list) => Promise.all(list.map((node) => node.leave()));

  // Most tests share these two nodes, because joining takes longer than a typical test.
  const [alice, bob] = await Promise.all([1, 2].map(() => join({ queueConnections: true })));
  const context = { meetpoint, join, pass, alice, bob };

  const results = [];
  for (const [name, test] of Object.entries({ ...streams, ...connections, ...nodes, ...channels })) {
    if (!name.match(filter)) continue;

    const result = await attempt(timeout, async () => {
      await test(context);
      await leaveAll(started.splice(2));
      if (unhandled.length > 0) throw new Error(`unhandled rejection: ${unhandled.splice(0)}`);
    });
    log?.(`${result.error ? "FAILED" : "ok"} ${name} (${result.ms} ms) ${result.error ?? ""}`);
    results.push({ name, ...result });
  }

  await leaveAll(started);
  globalThis.removeEventListener?.("unhandledrejection", onUnhandled);
  return results;
}

async function attempt(timeout, test) {
  const start = performance.now();
  let timer;
  const expiry = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error("the test timed out")), timeout);
  });

  const error = await Promise.race([test(), expiry]).then(
    () => null,
    (error) => `${error}\n${error?.stack}`,
  );
  clearTimeout(timer);
  return { error, ms: Math.round(performance.now() - start) };
}
