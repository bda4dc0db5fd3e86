// The round trips between nodes, as charts.

import { chosen, heatMap, quantiles, scale, spread } from '../charts.js';
import { card, count, h, ms, path, plural, set } from '../dom.js';
import { both, figure, head, pairLink } from '../parts.js';
import { table } from '../table.js';

export function latency(store) {
  const map = h('div', { class: 'chart' });
  const under = h('p', { class: 'soft', role: 'status' });
  const histogram = h('div', { class: 'chart' });
  const figures = h('dl', { class: 'figures', 'aria-label': 'Round-trip time summary' });
  const which = h('p', { class: 'soft' });
  const nothing = h('p', { class: 'empty' }, 'No measurements yet. Round-trip times are measured when two nodes connect.');
  const slow = table('Slowest paths', [
    { title: 'Nodes', cut: true, cell: (row) => pairLink(row.a, row.b, both(store, row)) },
    { title: 'Path', cell: (row) => path(row.path) }, { title: 'RTT', right: true, cell: (row) => ms(row.rtt_ms) },
  ], 'No measurements yet.');
  const mapCard = card('Round-trip time (RTT) between nodes', which, map, nothing, h('div', { class: 'legend' }, scale(), h('span', {}, 'Values are in milliseconds. R marks a relayed path.'), under));
  const spreadCard = card('RTT distribution', h('p', { class: 'soft' }, 'Direct (left) and relayed (right) paths by RTT in milliseconds.'), histogram);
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
    which.textContent = of > ids.length ? `Showing the ${ids.length} nodes with the most paths, out of ${count(of)}.` : '';
    const now = JSON.stringify([map.clientWidth, ids, list.map((path) => [path.a, path.b, path.rtt_ms, path.path])]);
    if (!ids.length || (!force && now === last)) return;
    last = now;
    drawn.forEach((plot) => plot.destroy());
    drawn = [heatMap(map, ids, store, (words) => { under.textContent = words; }), spread(histogram, list)];
    for (const [plot, name] of [[drawn[0], 'Heat map of round-trip times'], [drawn[1], 'Histogram of round-trip times']]) {
      plot.root.setAttribute('role', 'img');
      plot.root.setAttribute('aria-label', `${name}. ${plural(list.length, 'path')}, median ${ms(known.middle)}, maximum ${ms(known.last)}. See the Paths page for individual values.`);
    }
  }
  const resize = new ResizeObserver(() => show());
  resize.observe(map);
  const element = [head('Latency'), figures, mapCard, h('div', { class: 'two' }, spreadCard, card('Slowest paths', h('a', { class: 'push', href: '#/paths' }, 'All paths'), slow.element))];
  return { title: 'Latency', lists: ['paths'], element, show, theme: () => show(true), end: () => { resize.disconnect(); drawn.forEach((plot) => plot.destroy()); } };
}
