// @ts-check
// The servers of the service, and the seeds of the cluster.

import { addSeed, approveSeed, changeSeed, deleteSeed, drainSeed, seedAddress, toggleRelay, undrainSeed } from '../actions/seeds.js';
import { get } from '../api.js';
import { action } from '../dialog.js';
import { ago, bytes, capitalized, card, count, h, ms, sentence, set, state } from '../dom.js';
import { actionColumn, asking, head, withActions } from '../parts.js';
import { table } from '../table.js';

/** @typedef {any} Row An item of `/v1/sites`, a seed, or both in one. */
/** @typedef {{ title: string, cell: (row: Row) => unknown, right?: boolean }} Column */

/** @type {Record<string, string>} */
const STATES = { open: 'good', up: 'good', full: 'warn', draining: 'warn', failing: 'bad', down: 'bad', refused: 'bad' };
/** @type {Record<string, string>} */
const ORIGINS = { flag: 'from the settings', operator: 'added manually', self: 'self-registered' };

/** @type {(title: string, member: string, format: (value: number) => string) => Column} */
const number = (title, member, format) => ({ title, right: true, cell: (row) => (typeof row[member] === 'number' ? format(row[member]) : '–') });
/** @type {(first: unknown, second: unknown) => HTMLElement} */
const twoLines = (first, second) => h('div', { class: 'two-lines' }, h('div', {}, first), h('div', { class: 'soft' }, second));
/** @type {(word: string) => HTMLElement} */
const stateOf = (word) => state(STATES[word] ?? 'idle', capitalized(word));

/** @type {(rtt: Column['cell']) => Column[]} */
const relayColumns = (rtt) => [
  { title: 'Region', cell: (row) => h('bdi', {}, row.region ?? '–') },
  { title: 'Version', cell: (row) => h('bdi', {}, row.version ?? '–') },
  { title: 'RTT', right: true, cell: rtt },
  { title: 'Allocations', right: true, cell: (row) => `${count(row.allocations ?? '–')}${row.capacity ? ` of ${count(row.capacity)}` : ''}` },
  number('Relay traffic', 'relayed_bytes', bytes),
];
/** @type {(other: string) => Column['cell']} */
const bothRtts = (other) => (row) => twoLines(`Nodes: ${ms(row.node_rtt_ms)}`, `${other}: ${ms(row.link_rtt_ms)}`);

/** @param {boolean} isReplicated */
function serverTable(isReplicated) {
  /** @type {Column[]} */
  const columns = [
    { title: 'Name', cell: (row) => (isReplicated ? twoLines(h('b', {}, row.name), [row.role, ', ', h('code', {}, row.id)]) : h('b', {}, row.name)) },
    { title: 'Status', cell: (row) => stateOf(row.state) },
    ...relayColumns(isReplicated ? bothRtts('Leader') : (row) => ms(row.node_rtt_ms)),
    number('Nodes', 'nodes', count),
    number('Free disk', 'disk_free_bytes', bytes),
    ...(isReplicated ? [number('Lag', 'lag', count)] : []),
  ];
  return table('Servers', columns, 'Loading…');
}

/**
 * @param {any} store
 * @param {() => boolean} hasTurnRelay
 */
function seedTable(store, hasTurnRelay) {
  /** @type {Column[]} */
  const columns = [
    { title: 'Name', cell: (seed) => twoLines([h('b', {}, seed.name), ` ${seed.public ? 'public' : 'private'}, ${ORIGINS[seed.origin] ?? seed.origin}${seed.relay ? ', relay enabled' : ''}`], h('code', {}, seedAddress(seed))) },
    { title: 'Status', cell: (seed) => twoLines(stateOf(seedState(seed)), seed.verified_unix_ms ? ['Verified ', ago(seed.verified_unix_ms, store.skew)] : 'Never verified') },
    ...relayColumns(bothRtts('Server')),
  ];
  /** @param {Row} seed */
  function buttons(seed) {
    // A button outlives the reading that it was drawn for.
    const current = () => store.seeds.find((/** @type {Row} */ { name }) => name === seed.name) ?? seed;
    /** @type {(words: string, ask: Function) => unknown} */
    const button = (words, ask) => action(store, words, () => ask(store, current()), { about: seed.name });
    const drain = seed.draining ? button('Undrain', undrainSeed) : button('Drain', drainSeed);
    // Only a seed with a relay of its own has a state.
    const mayRelay = seed.approved && (seed.relay || (seed.public && !seed.state && !hasTurnRelay()));
    const relay = mayRelay && button(seed.relay ? 'Disable relay' : 'Enable relay', toggleRelay);
    return [seed.state && [button('Edit', changeSeed), drain], relay, !seed.approved && button('Approve', approveSeed), button('Delete', deleteSeed)];
  }
  return table('Seeds', [...columns, actionColumn(store, buttons)], 'This cluster has no seeds.');
}

/** @param {Row} seed */
function seedState(seed) {
  if (!seed.approved) return 'pending approval';
  return seed.status === 'up' ? seed.state ?? 'up' : seed.status;
}

/** @param {any} store */
export function servers(store) {
  const singleList = serverTable(false);
  const replicatedList = serverTable(true);
  const single = card('Server', null, singleList.element);
  const replicated = card('Servers', h('p', { class: 'soft' }, 'Lag is the number of registry, log and block changes that a server has not replicated yet.'), replicatedList.element);
  const serverCard = h('div', {});
  const seedList = seedTable(store, () => sites.some((site) => site.role !== 'seed' && site.capacity));
  const notes = h('div', {});
  const troubles = h('div', { class: 'head' });
  /** @type {Row[]} */
  let sites = [];
  function show() {
    /** @type {Row[]} */
    const seeds = store.seeds;
    set(troubles, seeds.filter((seed) => seed.reason).map((seed) => h('div', { class: 'note bad' }, h('b', {}, seed.name), h('p', {}, h('code', {}, seed.reason), seed.hint && [': ', sentence(seed.hint)], seed.link_error && [h('br', {}), sentence(`Failed to connect to the seed: ${seed.link_error}`)]))));
    const servers = sites.filter((site) => site.role !== 'seed');
    const isReplicated = servers.some((site) => site.role !== 'single');
    (isReplicated ? replicatedList : singleList).show(servers);
    const shown = isReplicated ? replicated : single;
    if (!serverCard.contains(shown)) set(serverCard, shown);
    seedList.show(seeds.map((seed) => ({ ...seed, ...sites.find((site) => site.cluster === store.cluster.name && site.name === seed.name) })));
  }
  const end = asking(store, notes, async (/** @type {AbortSignal} */ signal) => {
    sites = (await get('/v1/sites', signal)).items;
    show();
  });
  const element = [
    withActions(head('Servers and seeds'), action(store, 'Add seed', () => addSeed(store), { main: true })), notes, troubles,
    serverCard,
    card('Seeds', h('p', { class: 'soft' }, 'Nodes use these addresses to join the cluster and to relay traffic.'), seedList.element),
  ];
  return { title: 'Servers', element, show, end };
}
