// What the machines of the cluster publish, and who may.

import { allowAnother, changePublisher, denyPublisher, publisherName, release } from '../actions/publishing.js';
import { get } from '../api.js';
import { action } from '../dialog.js';
import { ago, card, count, date, h, sentence, set, state } from '../dom.js';
import { actionColumn, asking, atHomeOnly, head, needsAddOn, nodeLink, withActions } from '../parts.js';
import { table } from '../table.js';

/** Who may visit an address. The server does not know that of a sealed offer, or while the machine is away. */
function audience(one) {
  if (!one.online || one.mode === 'sealed') return 'Unknown';
  return [one.password && 'Password', one.links && 'Share links'].filter(Boolean).join(', ') || 'Public';
}

export function published(store) {
  if (store.cluster.foreign) return atHomeOnly('Published');
  let allowed = [];
  const notes = h('div', {});
  const troubles = h('div', { class: 'head' });
  const door = h('p', { class: 'soft' });
  const addresses = table('Published addresses', [
    { title: 'Address', cut: true, cell: address, value: (one) => one.address },
    { title: 'Offer', cut: true, cell: (one) => [nodeLink(store, one.node, one.name), ':', h('bdi', {}, one.offer)], value: (one) => `${one.name}:${one.offer}` },
    { title: 'Status', cell: (one) => (one.online ? state('good', 'Online') : state('idle', 'Offline', one.away_since_unix_ms && [', last seen ', ago(one.away_since_unix_ms, store.skew)])) },
    { title: 'Access', cell: audience },
    { title: 'Mode', minor: true, cell: (one) => one.mode },
    { title: 'Certificate expires', minor: true, cell: (one) => (one.certificate_expires_unix_ms ? date(one.certificate_expires_unix_ms) : '–') },
    { title: 'Connections', right: true, minor: true, cell: (one) => count(one.connections), value: (one) => one.connections },
    actionColumn(store, (one) => !one.online && action(store, 'Release', () => release(store, one), { about: one.address, key: `${one.address} ${one.node}` })),
  ], sentence('Nothing is published yet. To publish a service, run `meetpoint up --offer web=8080 --publish web` on a machine that has publishing permission.'));
  const publishers = table('Publishing permissions', [
    { title: 'Publisher', cut: true, cell: (one) => (store.nodes.has(one.publisher) ? nodeLink(store, one.publisher) : publisherName(one)) },
    { title: 'Addresses', long: true, cell: (one) => one.addresses.join(', ') || 'Any available address' },
    { title: 'Address limit', right: true, minor: true, cell: (one) => count(one.max_addresses) },
    { title: 'Connection limit', right: true, minor: true, cell: (one) => count(one.max_connections) },
    // A button outlives the reading that it was drawn for.
    actionColumn(store, (one) => [['Edit', changePublisher], ['Revoke', denyPublisher]].map(([words, ask]) => action(store, words,
      () => ask(store, allowed.find(({ publisher }) => publisher === one.publisher)), { about: publisherName(one), key: one.publisher }))),
  ], 'No machines have permission to publish.');
  const end = asking(store, notes, async (signal) => {
    const [found, rights] = await Promise.all(['publications', 'publishers'].map((list) => get(`${store.base()}/${list}`, signal))).catch(needsAddOn('publish'));
    allowed = rights.items;
    set(door, sentence(describeDoor(found)));
    set(troubles, found.items.filter((one) => one.certificate_error).map((one) => h('div', { class: 'note bad' }, h('b', {}, 'Certificate error'), h('p', {}, `${one.address}: `, sentence(one.certificate_error)))));
    addresses.show(found.items);
    publishers.show(allowed);
  });
  const heading = withActions(head('Published', door), action(store, 'Allow publishing', () => allowAnother(store, allowed), { main: true }));
  return { title: 'Published', lists: ['nodes'], beyond: 'The lists of addresses and permissions are complete.', element: [heading, notes, troubles, card('Addresses', null, addresses.element), card('Publishing permissions', null, publishers.element)], end };
}

/** A published site is another's page: it learns nothing of this one. */
function address(one) {
  return one.url?.startsWith('https://') ? h('a', { href: one.url, target: '_blank', rel: 'noopener noreferrer' }, one.address) : h('b', {}, `Port ${one.address}`);
}

function describeDoor({ domain, ports, https }) {
  const places = [domain ? `subdomains of ${domain}` : https && 'custom domains', ports && `ports ${ports}`].filter(Boolean);
  return places.length ? `Machines can publish services on ${places.join(' and ')}.` : 'Publishing is disabled. To enable it, start the server with --public-domain or --public-ports.';
}
