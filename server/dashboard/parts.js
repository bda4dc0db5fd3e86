// What several pages have: headings, figures, links to nodes, search fields, and the reading of what no event reports.

import { ago, count, h, isolated, plural, sentence, set, span, state } from './dom.js';

/** How often a page reads again what no event reports. */
const POLL_MS = 5000;
/** Timeout for such a reading. */
const ANSWER_TIMEOUT_MS = 30_000;
/** Names that a sentence lists; further ones are counted. */
const MAX_NAMES = 12;

export const nodeLink = (store, id, name = store.name(id)) => h('a', { href: `#/nodes/${id}` }, name);
export const roomLink = (name) => h('a', { href: `#/rooms/${encodeURIComponent(name)}` }, name);
/** Formats and parses a list of tags, where `\,` is a comma within a tag. Only one space after a comma is ignored. */
export const tagsText = (tags = [], separator = ', ') => tags.map((tag) => tag.replaceAll(',', '\\,')).join(separator);
export const parseTags = (text) => text.split(/(?<!\\), ?/).map((tag) => tag.replaceAll('\\,', ',')).filter(Boolean);
export const pairLink = (a, b, ...words) => h('a', { href: `#/paths/${a}/${b}` }, ...words);
/** Both names of a pair. Each is isolated, so that characters of the one do not change the other. */
export const both = (store, { a, b }) => [h('bdi', {}, store.name(a)), ' – ', h('bdi', {}, store.name(b))];
export const head = (title, ...more) => h('div', { class: 'head' }, h('h1', {}, title), ...more);

export const some = (fitting, all, one, many) => (fitting.length === all.length ? '' : `${count(fitting.length)} of `) + plural(all.length, one, many);
export const yes = (value) => (value === null || value === undefined ? 'Unknown' : value ? 'Yes' : 'No');

/** A page's heading with its buttons, of which a viewer has none. */
export const withActions = (heading, ...buttons) => h('div', { class: 'row top' }, heading, buttons.some(Boolean) && h('div', { class: 'buttons push' }, buttons));
/** The column of a table with each row's buttons. */
export const actionColumn = (store, cell) => store.mayChange() && { title: 'Actions', actions: true, cell };

/** A page that a foreign server has no data for. */
export const atHomeOnly = (title) => ({ title, element: [head(title), h('p', { class: 'empty' }, 'This page is only available on the cluster’s home server.')] });

/** The names of some nodes, for a sentence. */
export function names(nodes) {
  const listed = nodes.slice(0, MAX_NAMES).map((node) => isolated(node.name)).join(', ');
  return nodes.length > MAX_NAMES ? `${listed} and ${count(nodes.length - MAX_NAMES)} more` : listed;
}

export function presence(node, skew) {
  return node.presence ? state('good', 'Online for ', span((Date.now() + skew - node.presence.since_unix_ms) / 1000))
    : node.refused ? state('bad', 'Rejected ', ago(node.refused.last_unix_ms, skew))
    : node.announced_unix_ms ? state('good', 'Online (HTTP only), last seen ', ago(node.announced_unix_ms, skew))
      : state('idle', 'Offline, last seen ', ago(node.last_seen_unix_ms, skew));
}

/** Why a node is refused, and what to do about it. */
export const refusal = ({ reason, remedy }) => [...sentence([reason, remedy].filter(Boolean).join('; ')), '.'];

export function figure(title, value, more) {
  return h('div', { class: 'figure' }, h('dt', {}, title), h('dd', {}, value, more && h('small', {}, ` ${more}`)));
}

/** A search field, and the test whether words match it. */
export function filter(label, change) {
  const input = h('input', { type: 'search', autocomplete: 'off', spellcheck: 'false', oninput: change });
  const element = h('label', { class: 'row' }, h('span', {}, label), input);
  return { element, text: () => input.value.trim(), isSet: () => input.value.trim() !== '', fits: (...words) => words.some((word) => String(word ?? '').toLowerCase().includes(input.value.trim().toLowerCase())) };
}

/** Saves the rows of a table that are shown, for a spreadsheet. */
export const saving = (list) => h('button', { type: 'button', class: 'quiet', onclick: () => list.save() }, 'Export CSV');
/** A time that sorts, and that spreadsheets understand. */
export const moment = (unixMs) => new Date(unixMs).toISOString();

/** Calls `ask` at once, after changes, and regularly; returns the function that stops it. A failure is shown in `notes`. */
export function asking(store, notes, ask, everyMs = POLL_MS) {
  const stop = new AbortController();
  let attempt = null;
  async function once() {
    if (store.link !== 'live' || document.hidden || attempt) return;
    const own = new AbortController();
    attempt = own;
    const signal = AbortSignal.any([stop.signal, own.signal, AbortSignal.timeout(ANSWER_TIMEOUT_MS)]);
    await ask(signal).then(() => set(notes), (error) => { if (error.name !== 'AbortError') set(notes, problem(error)); });
    if (attempt === own) attempt = null;
  }
  // An answer that is under way may be from before the change.
  store.reloads.addEventListener('reload', () => { attempt?.abort(); attempt = null; once(); }, { signal: stop.signal });
  once();
  const timer = setInterval(once, everyMs);
  return () => { clearInterval(timer); stop.abort(); };
}

/** For `catch` on the routes of an add-on: if the server does not know the path, adds the missing feature to the error. */
export const needsAddOn = (feature) => (error) => Promise.reject(error.problem?.code === 'not_found' ? Object.assign(error, { feature }) : error);

export function problem(error) {
  if (error.feature) return h('p', { class: 'empty no-add-on' }, 'This server was built without the ', h('code', {}, error.feature), ' add-on.');
  return h('div', { class: 'note bad' }, h('b', {}, 'Request failed'), h('p', {}, error.message, error.problem?.hint && ` – ${error.problem.hint}`));
}
