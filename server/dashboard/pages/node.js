// The page of one node.

import { changesOf } from '../actions/nodes.js';
import { get, seg } from '../api.js';
import { action } from '../dialog.js';
import { ago, capitalized, card, facts, h, isolated, kind, ms, natMapping, path, reachability, reachabilityShape, set, span } from '../dom.js';
import { asking, head, nodeLink, pairLink, presence, refusal, withActions, yes, tagsText } from '../parts.js';
import { table } from '../table.js';
import { log } from './events.js';
import { offers } from './nodes.js';

const depth = (nats) => (!nats ? 'Unknown' : nats.at_most === 1 ? `1${nats.proven ? '' : ' (estimated)'}` : `At most ${nats.at_most}`);

/** The offers of a node, and links to those that use them. */
function offerList(store, node) {
  if (!offers(node).length) return h('p', { class: 'soft' }, 'This node does not offer any services.');
  const ids = new Map(store.present().map((one) => [one.name, one.id]));
  const user = (name) => h('li', {}, ids.has(name) ? nodeLink(store, ids.get(name)) : h('b', {}, name));
  return facts(offers(node).map(({ name, used_by: users }) => [name,
    users.length ? h('ul', { class: 'users', 'aria-label': `Nodes that use ${name}` }, users.map(user)) : 'Not in use']));
}

export function node(store, [id]) {
  const title = h('span', {}, store.name(id));
  const sub = h('p', { class: 'row soft' });
  const notes = h('div', {});
  const refused = h('div', { class: 'note bad' });
  const evidence = h('div', { class: 'body' });
  const presenceBox = h('div', { class: 'body' });
  const offered = h('div', { class: 'body' });
  const profile = h('div', { class: 'body' });
  const happened = h('div', { class: 'body' });
  const other = (row) => (row.a === id ? row.b : row.a);
  const paths = table('Paths to peers', [
    { title: 'Peer', cut: true, cell: (row) => pairLink(id, other(row), store.name(other(row))) },
    { title: 'Path', cell: (row) => path(row.path) },
    { title: 'RTT', right: true, cell: (row) => ms(row.rtt_ms) },
    { title: 'Time to connect', right: true, minor: true, cell: (row) => ms(row.elapsed_ms) },
    { title: 'Last reported', minor: true, cell: (row) => ago(row.said_unix_ms, store.skew) },
  ], 'This node has no paths to any peers.');
  const buttons = changesOf(store.nodes.get(id)).map(([words, ask]) => action(store, words, () => ask(store, store.nodes.get(id)))).filter(Boolean);
  const element = [
    withActions(head(h('span', {}, h('span', { class: 'crumb' }, h('a', { href: '#/nodes' }, 'Nodes'), ' / '), title), sub), ...buttons), notes, refused,
    h('div', { class: 'two' }, card('Reachability', null, evidence), card('Server connection', null, presenceBox)),
    card('Offers', null, offered),
    card('Paths', null, paths.element),
    h('div', { class: 'two' }, card('Details', null, profile), card('Events', null, happened)),
  ];
  let fresh = null;
  function show() {
    // The node may be beyond those that the store reads.
    if (fresh && store.isCut('nodes') && !store.nodes.has(id)) store.nodes.set(id, fresh);
    const known = store.nodes.get(id);
    paths.show(store.pathsOf(id).sort((a, b) => store.name(other(a)).localeCompare(store.name(other(b)))));
    const about = store.events.filter(({ data }) => data.node === id || data.peer === id || data.nodes?.includes(id));
    set(happened, log(store, about, 20));
    for (const button of buttons) button.hidden = !known;
    refused.hidden = !known?.refused;
    if (!known) return;
    title.textContent = known.name;
    const { presence: here } = known;
    if (known.refused) set(refused, h('b', {}, 'Rejected'), h('p', {}, refusal(known.refused), ' The last attempt was ', ago(known.refused.last_unix_ms, store.skew), ', from ', h('code', {}, known.refused.source), '.'));
    set(sub, here && h('span', { class: 'what' }, reachabilityShape(known), reachability(known)), presence(known, store.skew));
    set(evidence, facts([
      ['Reachability', [reachability(known), known.public_address && [' at ', h('code', {}, known.public_address)]]],
      ['Class', kind(known.class)], ['Evidence', capitalized(known.evidence) ?? 'None yet'], ['Declared type', known.declared ?? 'None'],
      ['Observed address', known.observed ? h('code', {}, known.observed) : 'None'],
      ['NAT mapping', capitalized(natMapping(here)) ?? 'Unknown'], ['NAT filtering', capitalized(here?.filtering) ?? 'Unknown'],
      ['NAT mapping lifetime', here?.nat_lifetime_s ? `At least ${span(here.nat_lifetime_s)}` : 'Unknown'],
      ['Double NAT', yes(here?.double_nat)], ['NAT layers', depth(here?.nat_depth)],
      ['UDP blocked', here ? yes(here.udp_blocked) : 'Unknown'],
    ]));
    set(presenceBox, here ? facts([
      ['Connected for', span((Date.now() + store.skew - here.since_unix_ms) / 1000)], ['Source address', h('code', {}, here.source)],
      ['Observed mappings', here.observed.length ? here.observed.map((address) => h('div', {}, h('code', {}, address))) : 'None'],
      ...(here.page?.origin ? [['Origin', h('code', {}, here.page.origin)]] : []),
      ['Control channel', here.long_polling ? 'HTTP long polling' : 'WebSocket'],
      ['Round-trip time', ms(here.rtt_ms)], ['Session ID', h('code', {}, here.session)],
    ]) : h('p', { class: 'soft' }, known.announced_unix_ms ? 'This node uses HTTP only and has no control channel. Last seen ' : 'Offline. Last seen ', ago(known.announced_unix_ms ?? known.last_seen_unix_ms, store.skew), '.'));
    set(offered, offerList(store, known));
    set(profile, facts([
      ['Node ID', h('code', {}, known.id)], ['Operating system', known.system ?? 'Unknown'], ['Version', known.version], ['Capabilities', known.capabilities.join(', ') || 'None'],
      ['Data center', known.datacenter ?? '–'], ['Rack', known.rack ?? '–'], ['Ephemeral', yes(known.ephemeral)],
      known.owner && ['Owner', h('bdi', {}, known.owner)], known.tags?.length && ['Tags', h('bdi', {}, tagsText(known.tags))], known.issuer && ['Pass issuer', known.issuer],
      ['First seen', ago(known.first_seen_unix_ms, store.skew)],
      ...Object.entries(known.metadata).map(([name, value]) => [h('code', {}, name), value]),
    ]));
  }
  const end = asking(store, notes, async (signal) => {
    fresh = await get(`${store.base()}/nodes/${seg(id)}`, signal).catch((error) => { fresh = null; throw error; });
    store.nodes.set(id, fresh);
    store.changed();
  });
  return { title: () => isolated(store.name(id)), element, show, end, lists: ['paths'] };
}
