// The Relay page: URLs, certificates, allocations, refusals and usage.

import { get } from '../api.js';
import { bytes, card, count, h, plural, set, span } from '../dom.js';
import { asking, figure, head, nodeLink } from '../parts.js';
import { refusalsCard, usageCard } from '../relay/activity.js';
import { endpointsCard } from '../relay/endpoints.js';
import { table } from '../table.js';

export function relay(store) {
  const figures = h('dl', { class: 'figures', 'aria-label': 'Relay traffic' });
  const off = h('div', { class: 'note' }, h('b', {}, 'Disabled'), h('p', {}, 'The relay is not enabled on this server, or no node has used it yet. To connect nodes that have no direct path, enable the relay for the server’s seed under ', h('a', { href: '#/servers' }, 'Servers and seeds'), '. For other TURN clients, start the server with ', h('code', {}, '--relay-ip'), '.'));
  const missing = h('div', { class: 'note' });
  const list = table('Allocations', [
    { title: 'User', cut: true, cell: (one) => (one.account ? h('span', {}, h('bdi', {}, one.account), ' ', user(store, one.user)) : user(store, one.user)) },
    { title: 'Relay', cell: (one) => h('a', { href: '#/servers' }, one.relay), value: (one) => one.relay },
    { title: 'Client', cell: (one) => h('code', {}, one.client) },
    { title: 'Transport', minor: true, cell: (one) => one.transport },
    { title: 'Relayed address', minor: true, cell: (one) => h('code', {}, one.relayed.join(' ')) },
    { title: 'Sent to peers', right: true, cell: (one) => bytes(one.to_peer.bytes) },
    { title: 'Sent to client', right: true, cell: (one) => bytes(one.to_client.bytes) },
    { title: 'Expires in', right: true, minor: true, cell: (one) => span(one.lifetime_left_s) },
  ], 'No active allocations.');
  const rows = card('Allocations', null, list.element);
  const endpoints = endpointsCard(store);
  const refusals = refusalsCard(store);
  const usage = usageCard(store);
  const notes = h('div', {});
  const end = asking(store, notes, async (signal) => {
    const [{ items }] = await Promise.all([get('/v1/relay/endpoints', signal), refusals.load(signal), usage.load(signal)]);
    endpoints.show(items);
  });
  function show() {
    off.hidden = store.sessions !== null;
    rows.hidden = figures.hidden = store.sessions === null;
    // Several pages may name the same relay.
    const gaps = [...new Set(store.missingRelays.map(gap))];
    missing.hidden = gaps.length === 0;
    set(missing, h('b', {}, 'Partial results'), h('p', {}, `Some allocations could not be listed: ${gaps.join('; ')}.`));
    const all = store.sessions ?? [];
    const sum = (of) => all.reduce((total, one) => total + of(one), 0);
    set(figures, figure('Allocations', count(all.length)), figure('Sent to peers', bytes(sum((one) => one.to_peer.bytes)), plural(sum((one) => one.to_peer.packets), 'packet')),
      figure('Sent to clients', bytes(sum((one) => one.to_client.bytes)), plural(sum((one) => one.to_client.packets), 'packet')));
    list.show(all);
  }
  return { title: 'Relay', lists: ['sessions'], element: [head('Relay', h('p', { class: 'soft' }, 'The TURN relays of all servers and seeds.')), notes, off, missing, figures, ...endpoints.element, rows, refusals.element, usage.element], show, end };
}

/** @type {(missing: { relay: string, cluster: string | null, reason: string }) => string} */
function gap({ relay: id, cluster, reason }) {
  return `${id}${cluster ? ` in cluster “${cluster}”` : ''} ${reason === 'outdated' ? 'needs to be upgraded' : 'is not responding'}`;
}

/** The owner of an allocation: a node, or another TURN user. */
function user(store, name) {
  const session = name.startsWith('node:') ? name.slice(5) : null;
  const owner = session && store.present().find((node) => node.presence.session === session);
  return owner ? nodeLink(store, owner.id) : h('code', {}, name);
}
