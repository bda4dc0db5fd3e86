// The list of nodes, with those that wait for approval, are refused or are removed.

import { inviteButton } from '../actions/invite.js';
import { approve, changesOf, deny, lift } from '../actions/nodes.js';
import { all, get, seg } from '../api.js';
import { action, choose } from '../dialog.js';
import { ago, card, h, isolated, ms, natMapping, plural, reachability, set, short } from '../dom.js';
import { actionColumn, asking, filter, head, moment, nodeLink, presence, refusal, saving, some, withActions } from '../parts.js';
import { table } from '../table.js';

/** Refused nodes that are listed: strangers can cause more. */
const MAX_REFUSED = 50;
/** Removed nodes that are read. */
const MAX_REMOVED = 2000;
/** The pause in typing after which the server is asked, and how often it is asked again. */
const TYPING_MS = 300;
const SEARCH_MS = 20_000;

const address = (node) => node.public_address ?? node.observed ?? node.presence?.source;

/** A node's owner and tags, as access rules select them. */
const attributes = ({ owner, tags = [] }) => [owner && `owner:${owner}`, ...tags.map((tag) => `tag:${tag}`)].filter(Boolean).join(' ') || null;

/** The offers that a node declares. */
export const offers = (node) => node.presence?.offers ?? [];

function offerNames(node) {
  const names = offers(node).map((offer) => offer.name).join(', ');
  return names ? h('span', { title: names }, names) : '–';
}

/** Instructions for an empty cluster. */
export function firstSteps(store) {
  const at = `https://${location.host}`;
  const step = (words, command) => h('li', {}, words, h('pre', {}, command));
  return card('No nodes yet', null, h('div', { class: 'body' }, h('ol', { class: 'steps' },
    step(store.mayChange() ? 'Click “Invite machine” above, or run this command on the server:' : 'To invite a machine, run this command on the server:', 'meetpoint invite'),
    step('Run the command from the invitation on the new machine. Then choose which services to offer to other nodes, such as SSH:', 'meetpoint up --offer ssh=22')),
    h('p', {}, 'Alternatively, test a connection between two nodes using the join token in ', h('code', {}, 'meetpoint-data/join-token'), ':'),
    h('ol', { class: 'steps' },
      step('Start a node that echoes everything it receives:', `meetpoint node --server ${at} --join-token mpj1... --name bob --echo`),
      step('Start a second node that connects to the first:', `meetpoint node --server ${at} --join-token mpj1... --name alice --connect bob`)),
    h('p', { class: 'soft' }, `Nodes appear here as soon as they join. Cluster “${store.cluster.name}” is effectively ${store.cluster.effective}${store.cluster.effective === 'PRIVATE' ? ', so it only accepts nodes that connect from loopback or private addresses' : ''}.`)));
}

/** The search by the server, for a cluster with more nodes than the store reads. `page` is its latest answer, if it applies. */
function serverSearch(store, show) {
  let timer = null;
  let stop = null;
  const search = {
    notes: h('div', {}),
    page: null,
    start(text) {
      search.end();
      search.page = null;
      if (!text || !store.isCut('nodes')) return;
      async function ask(signal) {
        search.page = await get(`${store.base()}/nodes?limit=500&search=${seg(text)}`, signal);
        show();
      }
      timer = setTimeout(() => { stop = asking(store, search.notes, ask, SEARCH_MS); }, TYPING_MS);
    },
    end() { clearTimeout(timer); stop?.(); },
  };
  return search;
}

export function nodes(store) {
  const search = serverSearch(store, show);
  const found = filter('Search', () => { search.start(found.text()); show(); });
  function offerChanges(drawn) {
    // A button outlives the reading that it was drawn for.
    const node = search.page?.items.find(({ id }) => id === drawn.id) ?? store.nodes.get(drawn.id) ?? drawn;
    choose(isolated(node.name), changesOf(node).map(([words, ask]) => [words, () => ask(store, node)]));
  }
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Nodes', [
    { title: 'Name', cut: true, cell: (node) => [nodeLink(store, node.id, node.name), attributes(node) && [' ', h('bdi', { class: 'soft', title: attributes(node) }, attributes(node))]], value: (node) => node.name },
    { title: 'Status', cell: (node) => presence(node, store.skew), value: (node) => (node.refused ? `rejected: ${node.refused.reason}` : node.away ? `offline since ${moment(node.last_seen_unix_ms)}` : 'online') },
    { title: 'OS', cut: true, cell: (node) => node.system ?? '–', value: (node) => node.system },
    { title: 'Version', cut: true, cell: (node) => node.version, value: (node) => node.version },
    { title: 'Reachability', cell: reachability, value: (node) => node.reachability },
    { title: 'NAT mapping', minor: true, cell: (node) => natMapping(node.presence) ?? '–', value: (node) => natMapping(node.presence) },
    { title: 'Address', minor: true, cell: (node) => h('code', {}, address(node) ?? '–'), value: address },
    { title: 'RTT', right: true, cell: (node) => ms(node.presence?.rtt_ms), unit: 'ms', value: (node) => node.presence?.rtt_ms },
    { title: 'Offers', minor: true, cut: true, cell: offerNames, value: (node) => offers(node).map((offer) => offer.name).join(' ') },
    actionColumn(store, (node) => action(store, 'Manage', () => offerChanges(node), { about: node.name, key: node.id })),
  ], 'No nodes match your search.');
  const refused = table('Rejected nodes', [
    { title: 'Name', cut: true, cell: ({ id, name }) => (store.nodes.has(id) ? nodeLink(store, id) : h('b', {}, name)), value: (one) => one.name },
    { title: 'Reason', long: true, cell: (one) => refusal(one.refused), value: (one) => one.refused.reason },
    { title: 'Address', minor: true, cell: (one) => h('code', {}, one.refused.source), value: (one) => one.refused.source },
    { title: 'Last attempt', minor: true, cell: (one) => ago(one.refused.last_unix_ms, store.skew), value: (one) => moment(one.refused.last_unix_ms) },
  ], '');
  const turnedAway = card('Rejected nodes', h('p', { class: 'soft' }, 'Nodes whose last attempt to join was rejected, most recent first.'), refused.element);
  const [pending, removed] = [pendingNodes(store), removedNodes(store)];
  const steps = h('div', {});
  const rows = h('section', { class: 'card', 'aria-label': 'Nodes' }, h('header', {}, found.element, total, saving(list)), list.element);
  function show() {
    pending.show();
    steps.hidden = store.nodes.size > 0;
    rows.hidden = store.nodes.size === 0;
    set(steps, store.nodes.size === 0 && firstSteps(store));
    turnedAway.hidden = store.refusals.length === 0;
    refused.show([...store.refusals].sort((a, b) => b.refused.last_unix_ms - a.refused.last_unix_ms).slice(0, MAX_REFUSED));
    const every = (search.page?.items ?? [...store.nodes.values()]).map((node) => Object.assign(node, { away: !node.presence && !node.announced_unix_ms }));
    const fitting = every.filter((node) => search.page || found.fits(node.name, attributes(node), node.id, reachability(node), node.datacenter, node.observed, node.presence?.source, node.system, node.version, ...offers(node).map((offer) => offer.name)));
    fitting.sort((a, b) => a.away - b.away || a.name.localeCompare(b.name));
    total.textContent = search.page?.next ? `First ${plural(fitting.length, 'match', 'matches')}` : some(fitting, every, 'node');
    list.show(fitting);
  }
  const element = [withActions(head('Nodes'), inviteButton(store)), pending.element, steps, search.notes, rows, turnedAway, removed.element];
  const beyond = 'Search still covers all nodes, by name, ID, operating system, version or observed address.';
  return { title: 'Nodes', element, show, lists: ['nodes'], beyond, end() { search.end(); removed.end?.(); } };
}

/** The card of the machines that wait for approval. Hidden while there are none. */
function pendingNodes(store) {
  const list = table('Pending approval', [
    { title: 'Name', cut: true, cell: (one) => h('b', {}, one.name) },
    { title: 'Node ID', cell: (one) => short(one.id) },
    { title: 'Address', cell: (one) => h('code', {}, one.source) },
    { title: 'Join token', cut: true, cell: (one) => h('bdi', {}, one.token_label || one.join_token) },
    { title: 'Last attempt', minor: true, cell: (one) => ago(one.last_unix_ms, store.skew) },
    actionColumn(store, (one) => [['Approve', approve], ['Deny', deny]].map(([words, ask]) => action(store, words, () => ask(store, one), { about: one.name, key: one.id }))),
  ], '');
  const element = card('Pending approval', null, list.element);
  function show() {
    element.hidden = store.pending.length === 0;
    list.show(store.pending.toSorted((a, b) => a.since_unix_ms - b.since_unix_ms));
  }
  return { element, show };
}

/** The card of the nodes that may not come back. Hidden while there are none. */
function removedNodes(store) {
  if (store.cluster.foreign) return {};
  const notes = h('div', {});
  const list = table('Removed nodes', [
    { title: 'Name', cut: true, cell: (one) => h('b', {}, one.name), value: (one) => one.name },
    { title: 'Node ID', minor: true, cell: (one) => short(one.id) },
    { title: 'Removed', cell: (one) => ago(one.revoked_unix_ms, store.skew), value: (one) => one.revoked_unix_ms },
    actionColumn(store, (one) => action(store, 'Unblock', () => lift(store, one), { about: one.name, key: one.id })),
  ], '');
  const more = h('span', {}, ' This list is incomplete. Run ', h('code', {}, 'meetpoint revocations list'), ' to see all removed nodes.');
  const rows = card('Removed nodes', h('p', { class: 'soft' }, 'These nodes are blocked from rejoining. The most recently removed are listed first.', more), list.element);
  rows.hidden = true;
  const end = asking(store, notes, async (signal) => {
    const found = await all(`${store.base()}/revocations`, signal, MAX_REMOVED);
    more.hidden = found.length < MAX_REMOVED;
    list.show(found.sort((a, b) => b.revoked_unix_ms - a.revoked_unix_ms));
    rows.hidden = found.length === 0;
  });
  return { element: [notes, rows], end };
}
