// The REST interface and the event stream. The token is only in the Authorization header and in this tab's session storage. There is no
// cookie, which browsers would also send to other ports of this host, and with requests that other pages cause.

const KEY = 'meetpoint-token';
/** The connection is lost after this time without data. The server pings every 15 seconds. */
const SILENCE_MS = 40_000;
const SILENCE_CHECK_MS = 2000;
/** Timeout for a change. The server gives up a request after 15 seconds. */
const CHANGE_TIMEOUT_MS = 20_000;
/** The largest page of a list that the server allows. */
const PAGE = 500;

export const token = {
  get: () => sessionStorage.getItem(KEY),
  set: (text) => sessionStorage.setItem(KEY, text),
  clear: () => sessionStorage.removeItem(KEY),
};

/**
 * Tabs give each other the token, so that a link that is opened in a new tab needs no new sign-in. It is in no storage that outlives them.
 * `received` is called with the token when another tab has signed in, and with `null` when one has signed out.
 */
export function shareToken(received) {
  const tabs = new BroadcastChannel('meetpoint-token');
  tabs.onmessage = ({ data }) => {
    if (data === 'ask') { if (token.get()) tabs.postMessage({ token: token.get() }); return; }
    if (data.token === token.get()) return;
    // A tab that has a token of its own keeps it until somebody signs out.
    if (data.token && token.get()) return;
    received(data.token);
  };
  if (!token.get()) tabs.postMessage('ask');
  return () => tabs.postMessage({ token: token.get() });
}

/** The server refused a request: its status, and its problem details if there are any. */
export class Refused extends Error {
  constructor(status, problem, wait) {
    super(problem?.detail ?? `the server returned HTTP ${status}`);
    Object.assign(this, { status, problem, wait });
  }
}

async function ask(path, accept, signal, more, request) {
  const headers = { accept, ...more };
  const held = token.get();
  if (held) headers.authorization = `Bearer ${held}`;
  // Relative to the page, because a proxy may add a path prefix.
  const response = await fetch(path.slice(1), { ...request, headers, signal, cache: 'no-store', credentials: 'omit', redirect: 'error' });
  if (response.ok) return response;
  const problem = await response.json().catch(() => null);
  throw new Refused(response.status, problem, Number(response.headers.get('retry-after')) || undefined);
}

export async function get(path, signal) {
  return (await ask(path, 'application/json', signal)).json();
}

/** Like `get`, but returns the unparsed text, which may contain comments. */
export async function getWithComments(path, signal) {
  return (await ask(path, 'application/jsonc, application/json', signal)).text();
}

/** Sends a change, once: an object, or JSON as text. Returns the answer's body, or `null` if it has none. */
export async function change(method, path, body) {
  const response = await ask(path, 'application/json', AbortSignal.timeout(CHANGE_TIMEOUT_MS), body && { 'content-type': 'application/json' }, { method, body: typeof body === 'string' ? body : JSON.stringify(body) });
  return response.status === 204 ? null : response.json();
}

/** For `catch`: turns the refusal "not found" into `null`. */
export const unlessGone = (error) => (error.status === 404 ? null : Promise.reject(error));

/** All pages of a list, or as many as have `most` items. `inspect` gets each whole page. */
export async function all(path, signal, most = Infinity, inspect = undefined) {
  const items = [];
  let next = '';
  do {
    const page = await get(`${path}${path.includes('?') ? '&' : '?'}limit=${PAGE}${next}`, signal);
    inspect?.(page);
    items.push(...page.items);
    next = page.next ? `&after=${encodeURIComponent(page.next)}` : '';
  } while (next && items.length < most);
  return items;
}

/**
 * Passes each event to `take` until the stream ends: those after the event `after`, or else the newest stored ones and what follows.
 * Fails if the server is silent for too long.
 */
export async function watch(after, take, signal) {
  const silent = new AbortController();
  const either = AbortSignal.any([signal, silent.signal]);
  // Measured by the clock, because timers stand still while the machine sleeps.
  let heard = Date.now();
  const timer = setInterval(() => { if (Date.now() - heard > SILENCE_MS) silent.abort(); }, SILENCE_CHECK_MS);
  try {
    const response = await ask(`/v1/events?last=${PAGE}`, 'text/event-stream', either, after ? { 'last-event-id': after } : {});
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      heard = Date.now();
      const parts = (text + value).split('\n\n');
      text = parts.pop();
      for (const part of parts) {
        const line = part.split('\n').find((field) => field.startsWith('data: '));
        if (line) take(JSON.parse(line.slice(6)));
      }
    }
  } finally {
    clearInterval(timer);
  }
}

/** Encodes one segment of a path. */
export const seg = encodeURIComponent;
