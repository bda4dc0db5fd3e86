// What the machines of the cluster publish, and who may.

import { allowAnother, changePublisher, denyPublisher, publisherName, release } from '../actions/publishing.js';
import { get } from '../api.js';
import { action } from '../dialog.js';
import { ago, card, count, date, h, sentence, set, state } from '../dom.js';
import { actionColumn, asking, atHomeOnly, head, needsAddOn, nodeLink, withActions } from '../parts.js';
import { table } from '../table.js';

/** Who may visit an address. The server does not know that of a sealed offer, or while the machine is away. */
function audience(one) {
  if (!one.online || one.mode === 'sealed') return 'not known here';
  return [one.password && 'password', one.links && 'links'].filter(Boolean).join(', ') || 'anybody';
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
    { title: 'State', cell: (one) => (one.online ? state('good', 'online') : state('idle', 'away', one.away_since_unix_ms && [', seen ', ago(one.away_since_unix_ms, store.skew)])) },
    { title: 'Open to', cell: audience },
    { title: 'Mode', minor: true, cell: (one) => one.mode },
    { title: 'Certificate until', minor: true, cell: (one) => (one.certificate_expires_unix_ms ? date(one.certificate_expires_unix_ms) : '–') },
    { title: 'Connections', right: true, minor: true, cell: (one) => count(one.connections), value: (one) => one.connections },
    actionColumn(store, (one) => !one.online && action(store, 'Release', () => release(store, one), { about: one.address, key: `${one.address} ${one.node}` })),
  ], sentence('Nothing is published. A machine that may publish does so by `meetpoint up --offer web=8080 --publish web`.'));
  const publishers = table('Who may publish', [
    { title: 'Publisher', cut: true, cell: (one) => (store.nodes.has(one.publisher) ? nodeLink(store, one.publisher) : publisherName(one)) },
    { title: 'Addresses', long: true, cell: (one) => one.addresses.join(', ') || 'any free address' },
    { title: 'Addresses at most', right: true, minor: true, cell: (one) => count(one.max_addresses) },
    { title: 'Connections at most', right: true, minor: true, cell: (one) => count(one.max_connections) },
    // A button outlives the reading that it was drawn for.
    actionColumn(store, (one) => [['Change', changePublisher], ['Deny', denyPublisher]].map(([words, ask]) => action(store, words,
      () => ask(store, allowed.find(({ publisher }) => publisher === one.publisher)), { about: publisherName(one), key: one.publisher }))),
  ], 'Nobody may publish.');
  const end = asking(store, notes, async (signal) => {
    const [found, rights] = await Promise.all(['publications', 'publishers'].map((list) => get(`${store.base()}/${list}`, signal))).catch(needsAddOn('publish'));
    allowed = rights.items;
    set(door, sentence(describeDoor(found)));
    set(troubles, found.items.filter((one) => one.certificate_error).map((one) => h('div', { class: 'note bad' }, h('b', {}, 'Certificate'), h('p', {}, `${one.address}: `, sentence(one.certificate_error)))));
    addresses.show(found.items);
    publishers.show(allowed);
  });
  const heading = withActions(head('Published', door), action(store, 'Allow publishing', () => allowAnother(store, allowed), { main: true }));
  return { title: 'Published', lists: ['nodes'], beyond: 'All addresses and publishers are shown.', element: [heading, notes, troubles, card('Addresses', null, addresses.element), card('Who may publish', null, publishers.element)], end };
}

/** A published site is another's page: it learns nothing of this one. */
function address(one) {
  return one.url?.startsWith('https://') ? h('a', { href: one.url, target: '_blank', rel: 'noopener noreferrer' }, one.address) : h('b', {}, `port ${one.address}`);
}

function describeDoor({ domain, ports, https }) {
  const places = [domain ? `names below ${domain}` : https && 'host names of their own', ports && `the ports ${ports}`].filter(Boolean);
  return places.length ? `Machines can publish offers at ${places.join(' and ')}.` : 'This server publishes nothing. Start it with --public-domain or --public-ports.';
}
