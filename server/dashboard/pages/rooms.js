// @ts-check
// The list of a cluster's rooms, and the members of one room.

import { closeRoom, removeMember, roomPath } from '../actions/rooms.js';
import { all, get } from '../api.js';
import { action } from '../dialog.js';
import { count, h, isolated, plural } from '../dom.js';
import { actionColumn, asking, atHomeOnly, filter, head, nodeLink, roomLink, saving, some, tagsText, withActions } from '../parts.js';
import { table } from '../table.js';

/** @typedef {import('../actions/access.js').Store} Store */
/** @typedef {import('../actions/rooms.js').Member} Member */
/** @typedef {{ name: string, member_count: number }} Room */

/** The number of rooms to load. Each refresh must stay within the rate limit. */
const MAX_ROOMS = 2000;

/** @type {(store: Store) => object} */
export function rooms(store) {
  if (store.cluster.foreign) return atHomeOnly('Rooms');

  /** @type {Room[]} */
  let loaded = [];
  const notes = h('div', {});
  const search = filter('Search', show);
  const total = h('p', { class: 'soft push', role: 'status' });
  const more = h('p', { class: 'soft', hidden: true }, `Showing the first ${count(MAX_ROOMS)} rooms. Run `,
    h('code', {}, 'meetpoint rooms'), ' to see all of them.');
  const list = table('Rooms', [
    column('Name', (/** @type {Room} */ one) => one.name, (one) => roomLink(one.name)),
    column('Members', (/** @type {Room} */ one) => one.member_count, (one) => count(one.member_count)),
    actionColumn(store, (/** @type {Room} */ { name }) => action(store, 'Close', () => closeRoom(store, name), { about: name })),
  ], 'No rooms found. A room is listed while at least one node is in it.');

  function show() {
    const matching = loaded.filter(({ name }) => search.fits(name));
    total.textContent = some(matching, loaded, 'room');
    more.hidden = loaded.length < MAX_ROOMS;
    list.show(matching);
  }

  const card = listCard('Rooms', list, search.element, total);
  const end = loadInto(card, store, notes, async (/** @type {AbortSignal} */ signal) => {
    loaded = await all(`${store.base()}/rooms`, signal, MAX_ROOMS);
    card.hidden = false;
    show();
  });
  return { title: 'Rooms', element: [head('Rooms', more), notes, card], end };
}

/** @type {(store: Store, route: string[]) => object} */
export function room(store, [name]) {
  if (store.cluster.foreign) return atHomeOnly('Rooms');

  const notes = h('div', {});
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Members', [
    column('Name', (/** @type {Member} */ one) => one.name, (one) => nodeLink(store, one.id, one.name)),
    column('Owner', (/** @type {Member} */ one) => one.owner),
    column('Tags', (/** @type {Member} */ one) => tagsText(one.tags)),
    column('Metadata', (/** @type {Member} */ one) => Object.entries(one.metadata).map((pair) => pair.join('=')).join(', ')),
    actionColumn(store, (/** @type {Member} */ one) => action(store, 'Remove', () => removeMember(store, name, one), { about: one.name, key: one.id })),
  ], 'This room has no members.');

  const card = listCard('Members', list, h('h2', {}, 'Members'), total);
  const end = loadInto(card, store, notes, async (/** @type {AbortSignal} */ signal) => {
    const { members } = await get(roomPath(store, name), signal);
    card.hidden = false;
    total.textContent = plural(members.length, 'member');
    list.show(members);
  });
  const heading = withActions(head(['Room ', h('bdi', {}, name)]), action(store, 'Close room', () => closeRoom(store, name)));
  return { title: `Room ${isolated(name)}`, element: [heading, notes, card], end };
}

/**
 * Polls for a list. Its card is hidden until `load` shows it, and while the server cannot provide
 * the list, because the rooms would otherwise appear to be empty.
 * @type {(card: HTMLElement, store: Store, notes: HTMLElement, load: (signal: AbortSignal) => Promise<void>) => () => void}
 */
function loadInto(card, store, notes, load) {
  card.hidden = true;
  return asking(store, notes, (/** @type {AbortSignal} */ signal) => load(signal).catch((error) => {
    if (error.status === 503) card.hidden = true;
    throw error;
  }));
}

/**
 * A column that can be sorted and exported. By default, its cells show the value as plain text.
 * @template Row
 * @param {string} title
 * @param {(row: Row) => string | number | null} value
 * @param {(row: Row) => unknown} cell
 */
function column(title, value, cell = (row) => h('bdi', { title: value(row) }, value(row) || '–')) {
  return { title, cut: true, value, cell };
}

/** @type {(label: string, list: ReturnType<typeof table>, ...header: HTMLElement[]) => HTMLElement} */
function listCard(label, list, ...header) {
  return h('section', { class: 'card', 'aria-label': label }, h('header', {}, header, saving(list)), list.element);
}
