// Events in words: the page of all, and the short log of other pages.

import { clock, count, h, kind, ms, path, reachability, state } from '../dom.js';
import { filter, head, moment, nodeLink, pairLink, roomLink, saving, some } from '../parts.js';
import { table } from '../table.js';

const ROOM_EXITS = { removed: 'was removed from', closed: 'was removed from', denied: 'lost access to' };

/** An event in words. A `brief` one leaves out a node's class and evidence. */
function describe(store, { type, data, cluster }, brief) {
  const node = data.node && nodeLink(store, data.node);
  switch (type) {
    case 'node:announce': return [h('a', { href: `#/nodes/${data.node}` }, data.name), ' joined'];
    case 'node:leave': return [node, data.graceful ? ' left' : ' lost its connection'];
    case 'node:status':
      if (data.status === 'introduced') return [node, ' requested a connection to ', nodeLink(store, data.peer)];
      return [node, data.status === 'rejected' ? ' was rejected' : ' no longer meets the admission rules and will be rejected in 60 seconds unless this is resolved', data.reason && [': ', h('code', {}, data.reason)]];
    case 'node:approval': return [h('b', {}, data.name), data.status === 'pending' ? ' is waiting for approval' : ` was ${data.status}`];
    case 'node:rename': return [h('b', {}, data.former), ' was renamed to ', nodeLink(store, data.node, data.name)];
    case 'node:class': return ['Reachability of ', node, `: ${reachability(data)}`, !brief && [' (class: ', kind(data.class), `, evidence: ${data.evidence})`]];
    case 'room:join': return [node, ' entered room ', roomLink(data.room)];
    case 'room:leave': return [node, ` ${ROOM_EXITS[data.cause] ?? 'left'} room `, roomLink(data.room)];
    case 'room:close': return ['Room ', roomLink(data.room), ' was closed'];
    case 'path:change': {
      const [a, b] = data.nodes;
      return [nodeLink(store, a), ' and ', nodeLink(store, b), ': ', pairLink(a, b, path(data.path)), typeof data.rtt_ms === 'number' && `, ${ms(data.rtt_ms)}`];
    }
    case 'path:end': return [nodeLink(store, data.nodes[0]), ' and ', nodeLink(store, data.nodes[1]), ' closed their connection'];
    case 'seed:relay': return ['The relay on seed ', h('b', {}, data.name), ` is now ${data.state}`];
    case 'seed:status': return ['Seed ', h('b', {}, data.name), ` is now ${data.status}`, data.reason && [': ', h('code', {}, data.reason)]];
    case 'cluster:state': return ['Cluster ', h('b', {}, cluster), ` is now effectively ${data.effective}`];
    case 'system:gap': return [state('warn', 'Some events were missed, so the dashboard reloaded its data')];
    default: return [h('code', {}, String(type))];
  }
}

/** An event's content without its measurements. */
const gist = ({ type, data }, brief) => [type, data.node ?? data.nodes ?? data.name, data.peer, data.status, data.reason, !brief && data.class, data.reachability, data.path, data.graceful, data.former, data.room, data.cause].join(' ');

/** The latest events. One that says the same as a later one is only counted, so that a node that comes and goes hides nothing else. */
export function log(store, events, size, { brief } = {}) {
  if (!events.length) return h('p', { class: 'empty' }, 'No events since the server started.');
  return h('ol', { class: 'log' }, [...Map.groupBy(events, (event) => gist(event, brief)).values()].slice(0, size).map(([event, ...earlier]) => h('li', {}, clock(event.timestamp),
    h('p', {}, describe(store, event, brief), earlier.length > 0 && h('span', { class: 'soft' }, ` (${count(earlier.length + 1)} times since `, clock(earlier.at(-1).timestamp), ')')))));
}

export function events(store) {
  const wanted = h('select', { onchange: () => show() }, [
    ['', 'All events'], ['node:', 'Node events'], ['room:', 'Room events'], ['path:', 'Path events'], ['seed:', 'Seed events'], ['cluster:', 'Cluster events'],
  ].map(([value, words]) => h('option', { value }, words)));
  const found = filter('Search', () => show());
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Events', [
    { title: 'Time', cell: (event) => clock(event.timestamp), value: (event) => moment(event.timestamp) },
    { title: 'Type', minor: true, cell: (event) => h('code', {}, event.type), value: (event) => event.type },
    { title: 'Event', long: true, cell: (event) => describe(store, event), value: (event) => words(event) },
    { title: 'Sequence', minor: true, right: true, cell: (event) => count(event.seq), value: (event) => event.seq },
  ], 'No matching events since the server started.');
  const rows = h('section', { class: 'card', 'aria-label': 'Events' }, h('header', {}, found.element, h('label', { class: 'row' }, h('span', {}, 'Show'), wanted), total, saving(list)), list.element);
  /** An event as plain text. */
  const words = (event) => h('p', {}, describe(store, event)).textContent;
  function show() {
    const fitting = store.events.filter((event) => event.type.startsWith(wanted.value) && (!found.isSet() || found.fits(event.type, words(event), event.data.node, event.data.owner)));
    total.textContent = some(fitting, store.events, 'event');
    list.show(fitting);
  }
  return { title: 'Events', element: [head('Events', h('p', { class: 'soft' }, `Newest first. Times are shown in your local time zone (${Intl.DateTimeFormat().resolvedOptions().timeZone}).`)), rows], show };
}
