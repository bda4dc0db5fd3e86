// The pages. Each is a function of the store and the parameters of its route. It returns its title, its element, `show` to update it,
// and optionally `theme`, called after a change of the theme, and `end`, called when the page is left.

import { get, seg } from './api.js';
import { blocks } from './blocks.js';
import { chosen, heatMap, quantiles, scale, spread } from './charts.js';
import { ago, bytes, card, clock, count, facts, h, isolated, kind, ms, path, plural, sentence, set, short, span, state } from './dom.js';
import { graph } from './graph.js';
import { pair } from './store.js';
import { table } from './table.js';

/** How often a page about one or two nodes reads again what no event reports. */
const POLL_MS = 5000;
/** The states of members, those that need attention first: their shape and their word. */
const MEMBERS = { suspect: ['warn', 'Suspected'], parted: ['split', 'Partitioned'], dead: ['bad', 'Dead'], alive: ['good', 'Alive'] };
/** Refused nodes that are listed: strangers can cause more. */
const MAX_REFUSED = 50;
const SEEDS = { up: 'good', unverified: 'idle', down: 'bad', refused: 'bad' };

const nodeLink = (store, id, name = store.name(id)) => h('a', { href: `#/nodes/${id}` }, name);
const pairLink = (a, b, ...words) => h('a', { href: `#/paths/${a}/${b}` }, ...words);
/** Both names of a pair. Each is isolated, so that characters of the one do not change the other. */
const both = (store, { a, b }) => [h('bdi', {}, store.name(a)), ' – ', h('bdi', {}, store.name(b))];
const head = (title, ...more) => h('div', { class: 'head' }, h('h1', {}, title), ...more);
const depth = (nats) => (!nats ? 'unknown' : nats.at_most === 1 ? `1${nats.proven ? '' : ', probably'}` : `at most ${nats.at_most}`);
const some = (fitting, all, one) => (fitting.length === all.length ? '' : `${count(fitting.length)} of `) + plural(all.length, one);
const yes = (value) => (value === null || value === undefined ? 'unknown' : value ? 'yes' : 'no');

function presence(node, skew) {
  return node.presence ? state('good', 'online for ', span((Date.now() + skew - node.presence.since_unix_ms) / 1000))
    : node.refused ? state('bad', 'refused ', ago(node.refused.last_unix_ms, skew))
    : node.announced_unix_ms ? state('good', 'online without a connection, seen ', ago(node.announced_unix_ms, skew))
      : state('idle', 'offline, seen ', ago(node.last_seen_unix_ms, skew));
}

/** Why a node is refused, and what to do about it. */
const refusal = ({ reason, remedy }) => [...sentence([reason, remedy].filter(Boolean).join('; ')), '.'];

/** An event in words. */
function describe(store, { type, data, cluster }) {
  const node = data.node && nodeLink(store, data.node);
  switch (type) {
    case 'node:announce': return [h('a', { href: `#/nodes/${data.node}` }, data.name), ' joined'];
    case 'node:leave': return [node, data.graceful ? ' left' : ' lost its connection'];
    case 'node:status':
      if (data.status === 'introduced') return [node, ' requested a connection to ', nodeLink(store, data.peer)];
      return [node, data.status === 'rejected' ? ' was rejected' : ' no longer meets the admission rules and has 60 s to comply', data.reason && [': ', h('code', {}, data.reason)]];
    case 'node:class': return [node, ' was classified: ', kind(data.class), ` (${data.evidence})`, data.relayed && ', relayed only'];
    case 'path:change': {
      const [a, b] = data.nodes;
      return [nodeLink(store, a), ' and ', nodeLink(store, b), ': ', pairLink(a, b, path(data.path)), typeof data.rtt_ms === 'number' && `, ${ms(data.rtt_ms)}`];
    }
    case 'path:end': return [nodeLink(store, data.nodes[0]), ' and ', nodeLink(store, data.nodes[1]), ' closed their connection'];
    case 'seed:status': return ['seed ', h('b', {}, data.name), ` is ${data.status}`, data.reason && [': ', h('code', {}, data.reason)]];
    case 'cluster:state': return ['cluster ', h('b', {}, cluster), ` is now effectively ${data.effective}`];
    case 'system:gap': return [state('warn', 'some events were missed, and the state was reloaded')];
    default: return [h('code', {}, String(type))];
  }
}

/** An event's content without its measurements. */
const gist = ({ type, data }) => [type, data.node ?? data.nodes ?? data.name, data.peer, data.status, data.reason, data.class, data.path, data.graceful].join(' ');

/** The latest events. One that says the same as a later one is only counted, so that a node that comes and goes hides nothing else. */
function log(store, events, size) {
  if (!events.length) return h('p', { class: 'empty' }, 'No events since the server was started.');
  return h('ol', { class: 'log' }, [...Map.groupBy(events, gist).values()].slice(0, size).map(([event, ...earlier]) => h('li', {}, clock(event.timestamp),
    h('p', {}, describe(store, event), earlier.length > 0 && h('span', { class: 'soft' }, ` (${count(earlier.length + 1)} times since `, clock(earlier.at(-1).timestamp), ')')))));
}

function figure(title, value, more) {
  return h('div', { class: 'figure' }, h('dt', {}, title), h('dd', {}, value, more && h('small', {}, ` ${more}`)));
}

/** Instructions for an empty cluster. */
function firstSteps(store) {
  const at = `https://${location.host}`;
  const step = (words, command) => h('li', {}, words, h('pre', {}, command));
  return card('No nodes yet', null, h('div', { class: 'body' }, h('ol', { class: 'steps' },
    step('On this server, invite a machine:', 'meetpoint invite'),
    step('On that machine, type the line that this prints. Then offer what others may reach there, for example SSH:', 'meetpoint up --offer ssh=22')),
    h('p', {}, 'Or try a connection between two nodes, with the token in ', h('code', {}, 'meetpoint-data/join-token'), ':'),
    h('ol', { class: 'steps' },
      step('One node echoes what it receives:', `meetpoint node --rendezvous ${at} --join-token mpj1... --name bob --echo`),
      step('The other one connects to it:', `meetpoint node --rendezvous ${at} --join-token mpj1... --name alice --connect bob`)),
    h('p', { class: 'soft' }, `Nodes appear here automatically. The cluster ${store.cluster.name} is effectively ${store.cluster.effective}${store.cluster.effective === 'PRIVATE' ? ': it accepts only nodes with loopback and private addresses' : ''}.`)));
}

export function overview(store) {
  const figures = h('dl', { class: 'figures', 'aria-label': 'Key figures' });
  const notes = h('div', { class: 'head' });
  const recent = h('div', { class: 'body' });
  const drawn = graph(store, (place) => { location.hash = place; });
  const events = card('Latest events', h('a', { class: 'push', href: '#/events' }, 'All events'), recent);
  const grid = h('div', { class: 'wide' }, drawn.element, events);
  const spread = blocks(store, nodeLink);
  const steps = h('div', {});
  const title = h('span', {});
  const element = [head(title), notes, figures, steps, grid, spread.element];
  function show() {
    const { cluster, nodes, paths } = store;
    title.textContent = `Cluster ${cluster.name}`;
    const here = store.present().length;
    const list = [...paths.values()];
    const of = (name) => list.filter((path) => path.path === name).length;
    const rtts = quantiles(list.map((path) => path.rtt_ms).filter((rtt) => typeof rtt === 'number'));
    const up = store.seeds.filter((seed) => seed.status === 'up').length;
    const trouble = troubles(store.members);
    const [refused, ...others] = store.refusals;
    set(notes, refused && h('div', { class: 'note bad' }, h('b', {}, 'Refused'), h('p', {}, h('bdi', {}, refused.name), ': ', refusal(refused.refused), ' ',
      h('a', { href: '#/nodes' }, others.length ? `${plural(others.length, 'more node')} refused` : 'All nodes'))), trouble.length > 0 && h('div', { class: 'note bad' }, h('b', {}, 'Members'), h('p', {}, trouble.join(' '), ' ', h('a', { href: '#/members' }, 'All members'))),
      store.status.warnings.map((warning) => h('div', { class: 'note' }, h('b', {}, 'Warning'), h('p', {}, sentence(warning.message)))));
    notes.hidden = !notes.childElementCount;
    set(figures,
      figure('Nodes online', count(here), `of ${count(nodes.size)}`), figure('Direct paths', count(of('direct'))), figure('Relayed paths', count(of('relay'))),
      figure('Pairs without a path', count(of('none'))), figure('Median round trip', rtts ? ms(rtts.middle) : '–'),
      figure('Seeds up', count(up), `of ${count(store.seeds.length)}`), figure(cluster.type === cluster.effective ? 'Network' : `Network, ${cluster.type}`, cluster.effective));
    const isEmpty = nodes.size === 0 && here === 0;
    grid.hidden = isEmpty;
    set(steps, isEmpty && firstSteps(store));
    steps.hidden = !isEmpty;
    if (!isEmpty) drawn.show();
    set(recent, log(store, store.events, 12));
    spread.show();
  }
  return { title: 'Overview', element, show, end: drawn.end };
}

/** A search field, and the test whether words match it. */
function filter(label, change) {
  const input = h('input', { type: 'search', autocomplete: 'off', spellcheck: 'false', oninput: change });
  const element = h('label', { class: 'row' }, h('span', {}, label), input);
  return { element, isSet: () => input.value.trim() !== '', fits: (...words) => words.some((word) => String(word ?? '').toLowerCase().includes(input.value.trim().toLowerCase())) };
}

/** Saves the rows of a table that are shown, for a spreadsheet. */
const saving = (list) => h('button', { type: 'button', class: 'quiet', onclick: () => list.save() }, 'Save as CSV');
/** A time that sorts, and that spreadsheets understand. */
const moment = (unixMs) => new Date(unixMs).toISOString();
const address = (node) => node.observed ?? node.presence?.source;

/** The offers that a node declares. */
const offers = (node) => node.presence?.offers ?? [];

function offerNames(node) {
  const names = offers(node).map((offer) => offer.name).join(', ');
  return names ? h('span', { title: names }, names) : '–';
}

/** The offers of a node, and links to those that use them. */
function offerList(store, node) {
  if (!offers(node).length) return h('p', { class: 'soft' }, 'None.');
  const ids = new Map(store.present().map((one) => [one.name, one.id]));
  const user = (name) => h('li', {}, ids.has(name) ? nodeLink(store, ids.get(name)) : h('b', {}, name));
  return facts(offers(node).map(({ name, used_by: users }) => [name,
    users.length ? h('ul', { class: 'users', 'aria-label': `Nodes that use ${name}` }, users.map(user)) : 'not in use']));
}

export function nodes(store) {
  const found = filter('Find', () => show());
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Nodes', [
    { title: 'Name', cut: true, cell: (node) => nodeLink(store, node.id), value: (node) => node.name },
    { title: 'State', cell: (node) => presence(node, store.skew), value: (node) => (node.refused ? `refused: ${node.refused.reason}` : node.away ? `offline since ${moment(node.last_seen_unix_ms)}` : 'online') },
    { title: 'Class', cell: (node) => kind(node.class), value: (node) => node.class },
    { title: 'Evidence', minor: true, cell: (node) => node.evidence ?? '–', value: (node) => node.evidence },
    { title: 'NAT mapping', minor: true, cell: (node) => node.presence?.mapping ?? '–', value: (node) => node.presence?.mapping },
    { title: 'Address', minor: true, cell: (node) => h('code', {}, address(node) ?? '–'), value: address },
    { title: 'RTT', right: true, cell: (node) => ms(node.presence?.rtt_ms), unit: 'ms', value: (node) => node.presence?.rtt_ms },
    { title: 'Offers', minor: true, cut: true, cell: offerNames, value: (node) => offers(node).map((offer) => offer.name).join(' ') },
    { title: 'Version', minor: true, cell: (node) => node.version, value: (node) => node.version },
  ], 'No matching nodes.');
  const refused = table('Refused nodes', [
    { title: 'Name', cut: true, cell: ({ id, name }) => (store.nodes.has(id) ? nodeLink(store, id) : h('b', {}, name)), value: (one) => one.name },
    { title: 'Reason and remedy', long: true, cell: (one) => refusal(one.refused), value: (one) => one.refused.reason },
    { title: 'Address', minor: true, cell: (one) => h('code', {}, one.refused.source), value: (one) => one.refused.source },
    { title: 'Refused', minor: true, cell: (one) => ago(one.refused.last_unix_ms, store.skew), value: (one) => moment(one.refused.last_unix_ms) },
  ], '');
  const turnedAway = card('Refused nodes', h('p', { class: 'soft' }, 'Nodes that tried to join and are not connected, the latest first.'), refused.element);
  const steps = h('div', {});
  const rows = h('section', { class: 'card', 'aria-label': 'Nodes' }, h('header', {}, found.element, total, saving(list)), list.element);
  function show() {
    steps.hidden = store.nodes.size > 0;
    rows.hidden = store.nodes.size === 0;
    set(steps, store.nodes.size === 0 && firstSteps(store));
    turnedAway.hidden = store.refusals.length === 0;
    refused.show([...store.refusals].sort((a, b) => b.refused.last_unix_ms - a.refused.last_unix_ms).slice(0, MAX_REFUSED));
    const all = [...store.nodes.values()].map((node) => Object.assign(node, { away: !node.presence && !node.announced_unix_ms }));
    const fitting = all.filter((node) => found.fits(node.name, node.id, node.class, node.datacenter, node.observed, node.presence?.source, node.version, ...offers(node).map((offer) => offer.name)));
    fitting.sort((a, b) => a.away - b.away || a.name.localeCompare(b.name));
    total.textContent = some(fitting, all, 'node');
    list.show(fitting);
  }
  return { title: 'Nodes', element: [head('Nodes'), steps, rows, turnedAway], show };
}

/** Sentences about suspected members and a partition, if there are any. */
function troubles(members) {
  const suspects = members.filter((member) => member.state === 'suspect').length;
  const sides = new Map();
  for (const { side } of members) if (side) sides.set(side, (sides.get(side) ?? 0) + 1);
  const away = members.filter((member) => member.state === 'parted' && !member.side).length;
  const parts = [...sides].sort(([a], [b]) => a - b).map(([side, size]) => `${count(size)} on side ${side}`);
  if (away) parts.push(`${count(away)} not connected to this server`);
  return [
    suspects > 0 && `${plural(suspects, 'member does', 'members do')} not answer the others.`,
    sides.size > 0 && `The network between the members is partitioned: ${parts.join(', ')}.`,
  ].filter(Boolean);
}

/** A member's services, with calls per second and their duration. */
function services(member) {
  if (!member.services.length) return '–';
  return member.services.map((service) => h('span', { class: 'service', title: `${service.in_flight} of ${service.limit} calls under way` },
    h('b', {}, service.name), ` ${count(service.per_second)}/s, ${ms(service.took_ms)}`));
}

export function members(store) {
  const figures = h('dl', { class: 'figures', 'aria-label': 'Members by state' });
  const notes = h('div', { class: 'head' });
  const found = filter('Find', () => show());
  const total = h('p', { class: 'soft push', role: 'status' });
  const name = (member) => member.name ?? store.name(member.id);
  const side = (member) => (member.side ? `side ${member.side}` : '–');
  const list = table('Members', [
    { title: 'Name', cut: true, cell: (member) => (store.nodes.has(member.id) ? h('a', { href: `#/nodes/${member.id}` }, name(member)) : h('b', {}, name(member))) },
    { title: 'State', cell: (member) => state(MEMBERS[member.state][0], MEMBERS[member.state][1].toLowerCase()) },
    { title: 'Reported by', right: true, cell: (member) => `${count(member.reported_by)} of ${count(member.reporters)}` },
    { title: 'Services', cell: services },
    { title: 'Sessions', right: true, cell: (member) => (member.sessions ? h('span', { title: `${count(member.sessions_moved)} taken over from other members` }, count(member.sessions)) : '–') },
    { title: 'Connections', right: true, minor: true, cell: (member) => (member.link_score === null ? '–' : `${member.link_score} of 100`) },
    { title: 'Partition', minor: true, cell: side },
  ], 'No matching members. Programs that use the cluster layer appear here.');
  const rows = h('section', { class: 'card', 'aria-label': 'Members' }, h('header', {}, found.element, total), list.element);
  function show() {
    const all = store.members;
    const order = Object.keys(MEMBERS);
    set(figures, figure('Members', count(all.length)), ['alive', 'suspect', 'parted', 'dead'].map((one) => figure(MEMBERS[one][1], count(all.filter((member) => member.state === one).length))));
    set(notes, troubles(all).map((words) => h('div', { class: 'note bad' }, h('p', {}, words))));
    notes.hidden = !notes.childElementCount;
    const fitting = all.filter((member) => found.fits(name(member), member.id, MEMBERS[member.state][1], side(member), ...member.services.map((service) => service.name)));
    fitting.sort((a, b) => order.indexOf(a.state) - order.indexOf(b.state) || name(a).localeCompare(name(b)));
    total.textContent = some(fitting, all, 'member');
    list.show(fitting);
  }
  const about = h('p', { class: 'soft' }, 'Programs that use the cluster layer, as most of the others see them. Those that need attention come first.');
  return { title: 'Members', element: [head('Members', about), figures, notes, rows], show };
}

/** Calls `ask` at once and then regularly; returns the function that stops it. */
function asking(store, ask, failed) {
  const stop = new AbortController();
  const once = () => { if (store.link === 'live') ask(stop.signal).catch((error) => { if (!stop.signal.aborted) failed(error); }); };
  once();
  const timer = setInterval(once, POLL_MS);
  return () => { clearInterval(timer); stop.abort(); };
}

function problem(error) {
  return h('div', { class: 'note bad' }, h('b', {}, 'No answer'), h('p', {}, error.message, error.problem?.hint && ` – ${error.problem.hint}`));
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
  const paths = table('Paths of this node', [
    { title: 'Peer', cut: true, cell: (row) => pairLink(id, other(row), store.name(other(row))) },
    { title: 'Path', cell: (row) => path(row.path) },
    { title: 'Round trip', right: true, cell: (row) => ms(row.rtt_ms) },
    { title: 'Time to connect', right: true, minor: true, cell: (row) => ms(row.elapsed_ms) },
    { title: 'Reported', minor: true, cell: (row) => ago(row.said_unix_ms, store.skew) },
  ], 'No paths since this node connected.');
  const element = [
    head(h('span', {}, h('span', { class: 'crumb' }, h('a', { href: '#/nodes' }, 'Nodes'), ' / '), title), sub), notes, refused,
    h('div', { class: 'two' }, card('Reachability', null, evidence), card('Connection to the server', null, presenceBox)),
    card('Offers', null, offered),
    card('Paths', null, paths.element),
    h('div', { class: 'two' }, card('Profile', null, profile), card('Events', null, happened)),
  ];
  function show() {
    const known = store.nodes.get(id);
    paths.show(store.pathsOf(id).sort((a, b) => store.name(other(a)).localeCompare(store.name(other(b)))));
    const about = store.events.filter(({ data }) => data.node === id || data.peer === id || data.nodes?.includes(id));
    set(happened, log(store, about, 20));
    if (!known) return;
    title.textContent = known.name;
    const { presence: here } = known;
    refused.hidden = !known.refused;
    if (known.refused) set(refused, h('b', {}, 'Refused'), h('p', {}, refusal(known.refused), ' It came from ', h('code', {}, known.refused.source), ', last ', ago(known.refused.last_unix_ms, store.skew), '.'));
    set(sub, kind(known.class), presence(known, store.skew));
    set(evidence, facts([
      ['Class', kind(known.class)], ['Evidence', known.evidence ?? 'none yet'], ['Declared type', known.declared ?? 'none'],
      ['Observed address', known.observed ? h('code', {}, known.observed) : 'none'],
      ['NAT mapping', here?.mapping ?? 'unknown'], ['NAT filtering', here?.filtering ?? 'unknown'],
      ['NAT mapping lifetime', here?.nat_lifetime_s ? `over ${span(here.nat_lifetime_s)}` : 'unknown'],
      ['Double NAT', yes(here?.double_nat)], ['Number of NATs', depth(here?.nat_depth)],
      ['UDP blocked', here ? yes(here.udp_blocked) : 'unknown'],
    ]));
    set(presenceBox, here ? facts([
      ['Connected for', span((Date.now() + store.skew - here.since_unix_ms) / 1000)], ['Source address', h('code', {}, here.source)],
      ['Observed mappings', here.observed.length ? here.observed.map((address) => h('div', {}, h('code', {}, address))) : 'none'],
      ['Round trip', ms(here.rtt_ms)], ['Presence ID', h('code', {}, here.session)],
    ]) : h('p', { class: 'soft' }, known.announced_unix_ms ? 'None: it speaks only HTTP. Last seen ' : 'Offline. Last seen ', ago(known.announced_unix_ms ?? known.last_seen_unix_ms, store.skew), '.'));
    set(offered, offerList(store, known));
    set(profile, facts([
      ['Node ID', h('code', {}, known.id)], ['Version', known.version], ['Capabilities', known.capabilities.join(', ') || 'none'],
      ['Data center', known.datacenter ?? '–'], ['Rack', known.rack ?? '–'], ['Ephemeral', yes(known.ephemeral)],
      ['First seen', ago(known.first_seen_unix_ms, store.skew)],
      ...Object.entries(known.metadata).map(([name, value]) => [h('code', {}, name), value]),
    ]));
  }
  const end = asking(store, async (signal) => {
    const fresh = await get(`${store.base()}/nodes/${seg(id)}`, signal);
    store.nodes.set(id, fresh);
    notes.replaceChildren();
    store.changed();
  }, (error) => set(notes, problem(error)));
  return { title: () => isolated(store.name(id)), element, show, end };
}

export function paths(store) {
  const found = filter('Find', () => show());
  const wanted = h('select', { onchange: () => show() },
    [['', 'all paths'], ['direct', 'direct'], ['relay', 'relayed'], ['none', 'no path']].map(([value, words]) => h('option', { value }, words)));
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Paths', [
    { title: 'Nodes', cut: true, cell: (row) => pairLink(row.a, row.b, both(store, row)), value: (row) => `${store.name(row.a)} – ${store.name(row.b)}` },
    { title: 'Path', cell: (row) => path(row.path), value: (row) => row.path },
    { title: 'Round trip', right: true, cell: (row) => ms(row.rtt_ms), unit: 'ms', value: (row) => row.rtt_ms },
    { title: 'Time to connect', right: true, minor: true, cell: (row) => ms(row.elapsed_ms), unit: 'ms', value: (row) => row.elapsed_ms },
    { title: 'Reported', minor: true, cell: (row) => ago(row.said_unix_ms, store.skew), value: (row) => moment(row.said_unix_ms) },
  ], 'No matching paths. A path appears when a node has connected to another one.');
  function show() {
    const all = [...store.paths.values()];
    const fitting = all.filter((row) => (!wanted.value || row.path === wanted.value) && found.fits(store.name(row.a), store.name(row.b), row.a, row.b));
    fitting.sort((a, b) => store.name(a.a).localeCompare(store.name(b.a)) || store.name(a.b).localeCompare(store.name(b.b)));
    total.textContent = some(fitting, all, 'path');
    list.show(fitting);
  }
  const rows = h('section', { class: 'card', 'aria-label': 'Paths' }, h('header', {}, found.element, h('label', { class: 'row' }, h('span', {}, 'Show'), wanted), total, saving(list)), list.element);
  return { title: 'Paths', element: [head('Paths', h('p', { class: 'soft' }, 'Connections between online nodes, as the nodes last reported them.')), rows], show };
}

export function between(store, [a, b]) {
  const text = h('p', {}, 'Loading…');
  const notes = h('div', {});
  const now = h('div', { class: 'body' });
  const sides = h('div', { class: 'two' });
  const tries = h('div', { class: 'body' });
  const words = () => `${isolated(store.name(a))} and ${isolated(store.name(b))}`;
  const title = h('span', {}, words());
  const element = [
    head(h('span', {}, h('span', { class: 'crumb' }, h('a', { href: '#/paths' }, 'Paths'), ' / '), title)), notes,
    card('Explanation', null, h('div', { class: 'body' }, text)), card('Path', null, now), sides, card('Introductions of the last hour', null, tries),
  ];
  const outcomes = { pending: () => state('idle', 'in progress'), direct: () => path('direct'), relayed: () => path('relay'), failed: () => path('none') };
  function show() {
    title.textContent = words();
    const known = store.paths.get(pair(a, b));
    set(now, known ? facts([['Path', path(known.path)], ['Round trip', ms(known.rtt_ms)], ['Time to connect', ms(known.elapsed_ms)], ['Reported', ago(known.said_unix_ms, store.skew)]])
      : h('p', { class: 'soft' }, 'No introduction since both nodes are online.'));
  }
  const end = asking(store, async (signal) => {
    const detail = await get(`${store.base()}/paths/${seg(a)}/${seg(b)}`, signal);
    notes.replaceChildren();
    text.textContent = `${detail.text}.`;
    set(sides, detail.nodes.map((side) => card(side.name, h('a', { class: 'push', href: `#/nodes/${side.id}` }, 'Node page'), h('div', { class: 'body' }, facts([
      ['Class', kind(side.class)], ['Online', yes(side.present)], ['NAT mapping', side.mapping ?? 'unknown'], ['NAT filtering', side.filtering ?? 'unknown'],
    ])))));
    const names = (side) => store.name(side.id);
    set(tries, detail.introductions.length ? h('ol', { class: 'log' }, detail.introductions.map((one) => h('li', {}, h('span', { class: 'soft' }, `${span(one.ago_ms / 1000)} ago`),
      h('div', {}, h('p', {}, (outcomes[one.outcome] ?? outcomes.failed)(), one.elapsed_ms !== null && one.elapsed_ms !== undefined && ` after ${ms(one.elapsed_ms)}`),
        one.sides.map((side) => h('p', { class: 'soft' }, `${names(side)}: candidates ${side.offered.join(', ') || 'none'}; reported ${side.said ?? 'nothing yet'}`))))))
      : h('p', { class: 'soft' }, 'None.'));
  }, (error) => set(notes, problem(error)));
  return { title: words, element, show, end };
}

export function latency(store) {
  const map = h('div', { class: 'chart' });
  const under = h('p', { class: 'soft', role: 'status' });
  const histogram = h('div', { class: 'chart' });
  const figures = h('dl', { class: 'figures', 'aria-label': 'Round trips' });
  const which = h('p', { class: 'soft' });
  const nothing = h('p', { class: 'empty' }, 'No round trips yet. They are measured when two nodes connect.');
  const slow = table('Slowest paths', [
    { title: 'Nodes', cut: true, cell: (row) => pairLink(row.a, row.b, both(store, row)) },
    { title: 'Path', cell: (row) => path(row.path) }, { title: 'Round trip', right: true, cell: (row) => ms(row.rtt_ms) },
  ], 'No round trips yet.');
  const mapCard = card('Round trips between nodes', which, map, nothing, h('div', { class: 'legend' }, scale(), h('span', {}, 'in milliseconds; R = relayed'), under));
  const spreadCard = card('Paths by round trip', h('p', { class: 'soft' }, 'in milliseconds; left bars: direct, right bars: relayed'), histogram);
  let drawn = [];
  let last = '';
  function show(force) {
    const list = [...store.paths.values()].filter((path) => typeof path.rtt_ms === 'number');
    const known = quantiles(list.map((path) => path.rtt_ms));
    set(figures, figure('Measured paths', count(list.length)), figure('Median', known ? ms(known.middle) : '–'), figure('90th percentile', known ? ms(known.ninth) : '–'), figure('Maximum', known ? ms(known.last) : '–'));
    slow.show([...list].sort((a, b) => b.rtt_ms - a.rtt_ms).slice(0, 20));
    const { ids, of } = chosen(store);
    nothing.hidden = ids.length > 0;
    map.hidden = histogram.hidden = ids.length === 0;
    which.textContent = of > ids.length ? `${ids.length} of ${of} nodes, those with the most paths` : '';
    const now = JSON.stringify([map.clientWidth, ids, list.map((path) => [path.a, path.b, path.rtt_ms, path.path])]);
    if (!ids.length || (!force && now === last)) return;
    last = now;
    drawn.forEach((plot) => plot.destroy());
    drawn = [heatMap(map, ids, store, (words) => { under.textContent = words; }), spread(histogram, list)];
    for (const [plot, name] of [[drawn[0], 'Heat map of round trips'], [drawn[1], 'Number of paths by round trip']]) {
      plot.root.setAttribute('role', 'img');
      plot.root.setAttribute('aria-label', `${name}. ${plural(list.length, 'path')}, median ${ms(known.middle)}, maximum ${ms(known.last)}. The list of paths has the numbers.`);
    }
  }
  const resize = new ResizeObserver(() => show());
  resize.observe(map);
  const element = [head('Latency'), figures, mapCard, h('div', { class: 'two' }, spreadCard, card('Slowest paths', h('a', { class: 'push', href: '#/paths' }, 'All paths'), slow.element))];
  return { title: 'Latency', element, show, theme: () => show(true), end: () => { resize.disconnect(); drawn.forEach((plot) => plot.destroy()); } };
}

export function seeds(store) {
  const list = table('Seeds', [
    { title: 'Name', cell: (seed) => h('b', {}, seed.name) },
    { title: 'State', cell: (seed) => [state(SEEDS[seed.status] ?? 'idle', seed.status), seed.reason && [' ', h('code', {}, seed.reason)]] },
    { title: 'Address', cell: (seed) => h('code', {}, `${seed.host.includes(':') ? `[${seed.host}]` : seed.host}:${seed.port}`) },
    { title: 'Network', minor: true, cell: (seed) => (seed.public ? 'public' : 'private') },
    { title: 'Approved', minor: true, cell: (seed) => yes(seed.approved) },
    { title: 'Added by', minor: true, cell: (seed) => ({ flag: '--seed', operator: 'operator', self: 'itself' })[seed.origin] ?? seed.origin },
    { title: 'Verified', minor: true, cell: (seed) => (seed.verified_unix_ms ? ago(seed.verified_unix_ms, store.skew) : 'never') },
  ], 'This cluster has no seeds.');
  const notes = h('div', { class: 'head' });
  function show() {
    const troubled = store.seeds.filter((seed) => seed.reason);
    set(notes, troubled.map((seed) => h('div', { class: 'note bad' }, h('b', {}, seed.name), h('p', {}, h('code', {}, seed.reason), seed.hint && [': ', sentence(seed.hint)]))));
    notes.hidden = troubled.length === 0;
    list.show(store.seeds);
  }
  return { title: 'Seeds', element: [head('Seeds', h('p', { class: 'soft' }, 'Servers at which nodes can join the cluster.')), notes, card('Seeds', null, list.element)], show };
}

export function relay(store) {
  const figures = h('dl', { class: 'figures', 'aria-label': 'Relay traffic' });
  const off = h('div', { class: 'note' }, h('b', {}, 'Off'), h('p', {}, 'This server does not relay. Start it with ', h('code', {}, '--relay-ip'), ' to connect nodes that have no direct path.'));
  const list = table('Allocations', [
    { title: 'User', cut: true, cell: (one) => user(store, one.user) },
    { title: 'Client', cell: (one) => h('code', {}, one.client) },
    { title: 'Transport', minor: true, cell: (one) => one.transport },
    { title: 'Relayed address', minor: true, cell: (one) => h('code', {}, one.relayed.join(' ')) },
    { title: 'Sent to peers', right: true, cell: (one) => bytes(one.to_peer.bytes) },
    { title: 'Sent to client', right: true, cell: (one) => bytes(one.to_client.bytes) },
    { title: 'Expires in', right: true, minor: true, cell: (one) => span(one.lifetime_left_s) },
  ], 'No allocations.');
  const rows = card('Allocations', null, list.element);
  function show() {
    off.hidden = store.sessions !== null;
    rows.hidden = figures.hidden = store.sessions === null;
    const all = store.sessions ?? [];
    const sum = (of) => all.reduce((total, one) => total + of(one), 0);
    set(figures, figure('Allocations', count(all.length)), figure('Sent to peers', bytes(sum((one) => one.to_peer.bytes)), plural(sum((one) => one.to_peer.packets), 'packet')),
      figure('Sent to clients', bytes(sum((one) => one.to_client.bytes)), plural(sum((one) => one.to_client.packets), 'packet')));
    list.show(all);
  }
  return { title: 'Relay', element: [head('Relay', h('p', { class: 'soft' }, 'TURN allocations of this server.')), off, figures, rows], show };
}

/** The owner of an allocation: a node, or another TURN user. */
function user(store, name) {
  const session = name.startsWith('node:') ? name.slice(5) : null;
  const owner = session && store.present().find((node) => node.presence.session === session);
  return owner ? nodeLink(store, owner.id) : h('code', {}, name);
}

export function events(store) {
  const wanted = h('select', { onchange: () => show() }, [
    ['', 'all events'], ['node:', 'nodes'], ['path:', 'paths'], ['seed:', 'seeds'], ['cluster:', 'the cluster'],
  ].map(([value, words]) => h('option', { value }, words)));
  const found = filter('Find', () => show());
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Events', [
    { title: 'Time', cell: (event) => clock(event.timestamp), value: (event) => moment(event.timestamp) },
    { title: 'Type', minor: true, cell: (event) => h('code', {}, event.type), value: (event) => event.type },
    { title: 'Event', cell: (event) => describe(store, event), value: (event) => words(event) },
    { title: 'Sequence', minor: true, right: true, cell: (event) => count(event.seq), value: (event) => event.seq },
  ], 'No such events since the server was started.');
  const rows = h('section', { class: 'card', 'aria-label': 'Events' }, h('header', {}, found.element, h('label', { class: 'row' }, h('span', {}, 'Show'), wanted), total, saving(list)), list.element);
  /** An event as plain text. */
  const words = (event) => h('p', {}, describe(store, event)).textContent;
  function show() {
    const fitting = store.events.filter((event) => event.type.startsWith(wanted.value) && (!found.isSet() || found.fits(event.type, words(event), event.data.node)));
    total.textContent = some(fitting, store.events, 'event');
    list.show(fitting);
  }
  return { title: 'Events', element: [head('Events', h('p', { class: 'soft' }, `Newest first, in the time zone of this browser (${Intl.DateTimeFormat().resolvedOptions().timeZone}).`)), rows], show };
}
