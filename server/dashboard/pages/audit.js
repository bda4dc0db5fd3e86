// The audit log, from its end: who did what, when, and from where.

import { get } from '../api.js';
import { clock, count, h, sentence, set } from '../dom.js';
import { asking, filter, head, moment, problem, saving, some } from '../parts.js';
import { table } from '../table.js';

/** The entries that are read at first, and for each "Show earlier": the largest page that the server allows. */
const STEP = 500;
/** Entries kept for the page. */
const MAX_ENTRIES = 10_000;

export function audit(store) {
  /** The newest first. Their numbers have no gaps. */
  let entries = [];
  /** The number of the last entry that the server has dropped. */
  let dropped = 0;
  const notes = h('div', {});
  const found = filter('Search', show);
  const total = h('p', { class: 'soft push', role: 'status' });
  const earlier = h('button', { type: 'button', class: 'quiet', onclick: () => readEarlier().catch((error) => set(notes, problem(error))) }, 'Show earlier entries');
  const list = table('Audit log', [
    { title: 'Time', cell: (entry) => clock(entry.at_unix_ms), value: (entry) => moment(entry.at_unix_ms) },
    { title: 'Action', cell: (entry) => h('code', {}, entry.action), value: (entry) => entry.action },
    { title: 'Target', cut: true, cell: (entry) => h('span', { title: entry.target }, target(store, entry)), value: (entry) => entry.target },
    { title: 'Actor', cut: true, cell: (entry) => h('span', { title: actor(entry) }, actor(entry).replace(/(:[a-z2-7]{8})[a-z2-7]{44}/, '$1…')), value: actor },
    { title: 'Details', cut: true, long: true, cell: (entry) => h('span', { title: details(entry) }, details(entry) || '–'), value: details },
    { title: 'Sequence', minor: true, right: true, cell: (entry) => count(entry.seq), value: (entry) => entry.seq },
  ], 'No entries found.');
  function show() {
    const fitting = entries.filter((entry) => !found.isSet() || found.fits(entry.action, entry.target, target(store, entry), actor(entry), details(entry)));
    total.textContent = some(fitting, entries, 'entry', 'entries');
    earlier.hidden = entries.length === 0 || entries.length >= MAX_ENTRIES || entries.at(-1).seq <= dropped + 1;
    list.show(fitting);
  }
  async function read(after, signal) {
    const page = await get(`/v1/audit?limit=${STEP}&after=${Math.max(0, after)}`, signal);
    dropped = parseInt(page.dropped ?? '0', 10);
    const byNumber = new Map([...entries, ...page.items].map((entry) => [entry.seq, entry]));
    entries = [...byNumber.values()].sort((a, b) => b.seq - a.seq).slice(0, MAX_ENTRIES);
    show();
  }
  const readEarlier = () => read(entries.at(-1).seq - 1 - STEP);
  const end = asking(store, notes, async (signal) => {
    const newest = entries[0];
    const { items: [same], last } = await get(`/v1/audit?limit=1&after=${newest ? newest.seq - 1 : 0}`, signal);
    // The log is another one after a restore from a backup.
    if (newest && (same?.hash !== newest.hash || last - newest.seq > STEP)) entries = [];
    if (entries[0]?.seq !== last) await read(entries[0]?.seq ?? last - STEP, signal);
  });
  const about = h('p', { class: 'soft' }, sentence('Actions by operators and the server across all clusters, newest first. Run `meetpoint audit verify` to check the log for tampering.'));
  const rows = h('section', { class: 'card', 'aria-label': 'Audit log' }, h('header', {}, found.element, total, earlier, saving(list)), list.element);
  return { title: 'Audit', element: [head('Audit log', about), notes, rows], show, end };
}

const actor = (entry) => entry.actor + (entry.source ? ` from ${entry.source}` : '');

/** The target, with a node's name instead of its id if that is known. */
function target(store, entry) {
  return entry.target.replace(/[a-z2-7]{52}$/, (id) => entry.detail.name ?? store.name(id));
}

function details({ detail }) {
  // The server gives a detail that was tampered with as text.
  if (typeof detail === 'string') return detail;
  return Object.entries(detail).filter(([, value]) => value !== null && value !== '').map(([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`).join(', ');
}
