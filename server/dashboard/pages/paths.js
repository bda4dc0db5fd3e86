// The list of paths, and the page of one pair of nodes.

import { get, seg } from '../api.js';
import { ago, capitalized, card, facts, h, isolated, kind, ms, natMapping, path, set, span, state } from '../dom.js';
import { asking, both, filter, head, moment, pairLink, saving, some, yes } from '../parts.js';
import { pair } from '../store.js';
import { table } from '../table.js';

export function paths(store) {
  const found = filter('Search', () => show());
  const wanted = h('select', { onchange: () => show() },
    [['', 'All paths'], ['direct', 'Direct'], ['relay', 'Relayed'], ['none', 'No path']].map(([value, words]) => h('option', { value }, words)));
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Paths', [
    { title: 'Nodes', cut: true, cell: (row) => pairLink(row.a, row.b, both(store, row)), value: (row) => `${store.name(row.a)} – ${store.name(row.b)}` },
    { title: 'Path', cell: (row) => path(row.path), value: (row) => row.path },
    { title: 'RTT', right: true, cell: (row) => ms(row.rtt_ms), unit: 'ms', value: (row) => row.rtt_ms },
    { title: 'Time to connect', right: true, minor: true, cell: (row) => ms(row.elapsed_ms), unit: 'ms', value: (row) => row.elapsed_ms },
    { title: 'Last reported', minor: true, cell: (row) => ago(row.said_unix_ms, store.skew), value: (row) => moment(row.said_unix_ms) },
  ], 'No paths found. A path appears here when one node connects to another.');
  function show() {
    const all = [...store.paths.values()];
    const fitting = all.filter((row) => (!wanted.value || row.path === wanted.value) && found.fits(store.name(row.a), store.name(row.b), row.a, row.b));
    fitting.sort((a, b) => store.name(a.a).localeCompare(store.name(b.a)) || store.name(a.b).localeCompare(store.name(b.b)));
    total.textContent = some(fitting, all, 'path');
    list.show(fitting);
  }
  const rows = h('section', { class: 'card', 'aria-label': 'Paths' }, h('header', {}, found.element, h('label', { class: 'row' }, h('span', {}, 'Show'), wanted), total, saving(list)), list.element);
  return { title: 'Paths', lists: ['paths'], element: [head('Paths', h('p', { class: 'soft' }, 'Connections between online nodes, as last reported by the nodes.')), rows], show };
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
    card('Diagnosis', null, h('div', { class: 'body' }, text)), card('Path', null, now), sides, card('Connection attempts in the last hour', null, tries),
  ];
  const outcomes = { pending: () => state('idle', 'In progress'), direct: () => path('direct'), relayed: () => path('relay'), failed: () => path('none') };
  function show() {
    title.textContent = words();
    const known = store.paths.get(pair(a, b));
    set(now, known ? facts([['Path', path(known.path)], ['Round-trip time', ms(known.rtt_ms)], ['Time to connect', ms(known.elapsed_ms)], ['Last reported', ago(known.said_unix_ms, store.skew)]])
      : h('p', { class: 'soft' }, 'These nodes have not tried to connect to each other during their current sessions.'));
  }
  const end = asking(store, notes, async (signal) => {
    const detail = await get(`${store.base()}/paths/${seg(a)}/${seg(b)}`, signal);
    text.textContent = `${detail.text}.`;
    set(sides, detail.nodes.map((side) => card(side.name, h('a', { class: 'push', href: `#/nodes/${side.id}` }, 'View node'), h('div', { class: 'body' }, facts([
      ['Class', kind(side.class)], ['Online', yes(side.present)], ['NAT mapping', capitalized(natMapping(side)) ?? 'Unknown'], ['NAT filtering', capitalized(side.filtering) ?? 'Unknown'],
    ])))));
    const names = (side) => store.name(side.id);
    set(tries, detail.introductions.length ? h('ol', { class: 'log' }, detail.introductions.map((one) => h('li', {}, h('span', { class: 'soft' }, `${span(one.ago_ms / 1000)} ago`),
      h('div', {}, h('p', {}, (outcomes[one.outcome] ?? outcomes.failed)(), one.elapsed_ms !== null && one.elapsed_ms !== undefined && ` after ${ms(one.elapsed_ms)}`),
        one.sides.map((side) => h('p', { class: 'soft' }, `${names(side)} · Candidates: ${side.offered.join(', ') || 'none'} · Result: ${side.said ?? 'not reported yet'}`))))))
      : h('p', { class: 'soft' }, 'No recent connection attempts.'));
  });
  return { title: words, element, show, end };
}
