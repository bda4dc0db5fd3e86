// @ts-check
// The card with the curves of the last hour or day, which the server samples.

import { get } from '../api.js';
import { bytes, card, colour, count, h } from '../dom.js';
import { asking } from '../parts.js';

/** @typedef {Record<string, number>} Point An item of `/v1/history`. */
/** @typedef {{ title: string, member: string, format: (value: number) => string, minTop: number }} Curve */

const POLL_MS = 30_000;
/** @type {Record<string, number>} */
const RANGES_S = { hour: 3600, day: 86_400 };

/** @type {(value: number) => string} */
const rounded = (value) => count(Number(value.toFixed(value < 10 ? 1 : 0)));
/** @type {(unixS: number) => string} */
const timeOfDay = (unixS) => new Date(unixS * 1000).toTimeString().slice(0, 5);

/** @type {Curve[]} */
const CURVES = [
  { title: 'Nodes online', member: 'nodes', format: rounded, minTop: 4 },
  { title: 'Joins per minute', member: 'joins_per_minute', format: rounded, minTop: 4 },
  { title: 'Direct paths', member: 'direct_share', format: (share) => `${Math.round(share * 100)}%`, minTop: 1 },
  { title: 'Relay traffic', member: 'relayed_bytes_per_second', format: (rate) => `${bytes(rate)}/s`, minTop: 1000 },
];

/**
 * One curve. Its caption has the value under the pointer, or else the latest one.
 * @param {Curve} curve
 */
function chart({ title, member, format, minTop }) {
  const value = h('b', { class: 'num' });
  const box = h('div', { role: 'img', 'aria-label': title });
  /** @type {{ destroy(): void } | undefined} */
  let plot;
  /** @type {(points: Point[], span: number[]) => void} */
  const draw = (points, span) => {
    const times = points.map((point) => point.unix_ms / 1000);
    const values = points.map((point) => point[member]);
    const known = values.filter(Number.isFinite);
    /** @param {number | null} at */
    function caption(at) {
      const shown = values.at(at ?? -1);
      value.textContent = `${typeof shown === 'number' ? format(shown) : '–'}${typeof at === 'number' ? ` at ${timeOfDay(times[at])}` : ''}`;
    }
    /** @param {(value: number) => string} label */
    const axis = (label) => ({ stroke: colour('soft'), font: '11px system-ui, sans-serif', grid: { stroke: colour('line'), width: 1 }, ticks: { show: false },
      values: (/** @type {unknown} */ _, /** @type {number[]} */ splits) => splits.map(label) });
    caption(null);
    box.ariaLabel = `${title}: ${known.length ? `between ${format(Math.min(...known))} and ${format(Math.max(...known))}` : 'no data'}`;
    plot?.destroy();
    plot = new (/** @type {any} */ (window).uPlot)({
      width: box.clientWidth, height: 130, legend: { show: false }, cursor: { drag: { x: false }, y: false },
      scales: { x: { range: () => span }, y: { range: () => [0, Math.max(minTop, ...known)] } },
      axes: [{ ...axis(timeOfDay), size: 24 }, { ...axis(format), size: 62 }],
      series: [{}, { stroke: colour('accent'), width: 2, points: { show: known.length < 3 } }],
      hooks: { setCursor: [(/** @type {{ cursor: { idx: number | null } }} */ { cursor }) => caption(cursor.idx)] },
    }, [times, values], box);
  };
  return { element: h('figure', {}, h('figcaption', {}, h('span', { class: 'soft' }, title), ' ', value), box), draw, end: () => plot?.destroy() };
}

/** @param {any} store */
export function curves(store) {
  const charts = CURVES.map(chart);
  const grid = h('div', { class: 'body curves' }, charts.map((one) => one.element));
  const notes = h('div', {});
  const range = h('select', { class: 'push', 'aria-label': 'Time range', onchange: () => { stop(); stop = poll(); } },
    Object.keys(RANGES_S).map((name) => h('option', { value: name }, `Last ${name}`)));
  /** @type {Point[]} */
  let points = [];
  /** @type {number | undefined} */
  let nodesNow;
  function draw() {
    if (!grid.clientWidth) return;
    const now = (Date.now() + store.skew) / 1000;
    const span = [now - RANGES_S[range.value], now];

    // The newest sample can be a minute old, so the number of nodes ends with the current value.
    const [nodes, ...others] = charts;
    nodes.draw(nodesNow === undefined ? points : [...points, { unix_ms: now * 1000, nodes: nodesNow }], span);
    for (const one of others) one.draw(points, span);
  }
  /** @param {number} online */
  function setNodes(online) {
    if (online === nodesNow) return;
    nodesNow = online;
    draw();
  }
  const poll = () => asking(store, notes, async (/** @type {AbortSignal} */ signal) => {
    points = (await get(`/v1/history?range=${range.value}`, signal)).items;
    draw();
  }, POLL_MS);
  let stop = poll();
  const resize = new ResizeObserver(draw);
  resize.observe(grid);
  function end() {
    stop();
    resize.disconnect();
    for (const one of charts) one.end();
  }
  return { element: card('History', [h('p', { class: 'soft' }, 'All clusters, since the last restart or failover.'), range], notes, grid), draw, setNodes, end };
}
