// The drawing on the overview page. The lists of nodes and of paths say the same, for those who can't see it.
//
// Few nodes are drawn as a ring, with a line for each path. Where their names would overlap, nodes are drawn in groups by the state
// of their paths, as large as the room allows, and the paths of a node appear when the pointer is on it.

import { h, ms, path as pathBadge, plural, reachability, reachabilityNames, reachabilityShape, s } from './dom.js';

/** The groups: nodes that need attention come first. */
const GROUPS = { none: 'Some peers unreachable', relay: 'Some connections relayed', direct: 'All connections direct', idle: 'No peer connections', refused: 'Rejected', away: 'Offline' };
/** Sizes of a node in a group, from the largest: width, height, and whether there is room for its name. */
const CELLS = [[180, 34, true], [128, 26, true], [104, 22, true], ...[28, 24, 20, 17, 15, 13, 12, 11, 10, 9].map((size) => [size, size, false])];
/** Height of a group's title, and the free space around the groups. */
const [TITLE, SPACE] = [30, 16];
/** Nodes that are drawn. The titles count all of them. */
const MAX_NODES = 2500;
/** Positions on a line for its round trip's label, from the middle outwards. */
const LABEL_POSITIONS = [.5, .4, .6, .3, .7, .22, .78];

/** The graph's card. `go` is called with the address of the node or the path that is clicked. */
export function graph(store, go) {
  const lines = s('svg', { class: 'lines', 'aria-hidden': 'true' });
  const points = h('div', { class: 'points' });
  const frame = h('div', { class: 'graph', role: 'img', onclick: ({ target }) => {
    const place = target.closest('[data-go]')?.dataset.go;
    if (place) go(place);
  } }, lines, points);
  const legend = h('ul', { class: 'legend', 'aria-label': 'Legend' });
  const element = h('section', { class: 'card', 'aria-label': 'Connections' }, h('header', {}, h('h2', {}, 'Connections'), h('p', { class: 'soft push groups-only' }, 'Hover over a node to see its paths.')), frame, legend);
  /** The drawn nodes by their ids, and the paths that are drawn while the pointer is on no node. */
  let drawn = new Map();
  let always = [];
  let last = '';

  function show() {
    const nodes = [...store.nodes.values()].sort((a, b) => reachabilityNames.indexOf(a.reachability) - reachabilityNames.indexOf(b.reachability) || a.name.localeCompare(b.name));
    const paths = [...store.paths.values()].filter((path) => store.nodes.has(path.a) && store.nodes.has(path.b));
    const room = [frame.clientWidth, frame.clientHeight];
    const now = JSON.stringify([room, nodes.map((node) => [node.id, node.name, node.reachability, !node.presence]), paths.map(({ a, b, path, rtt_ms: rtt }) => [a, b, path, rtt])]);
    if (now === last) return;
    last = now;
    drawn = new Map();
    const label = Math.max(80, Math.min(110, room[0] / 8));
    const isRing = nodes.length * label <= Math.PI * (room[0] - label);
    frame.classList.toggle('ring', isRing);
    always = isRing ? paths : [];
    if (isRing) ring(nodes, label, room);
    else groups(nodes, paths, room);
    connect(always);
    describe(nodes, paths);
  }

  function point(node, name) {
    const what = h('span', { class: node.presence ? 'point' : 'point away', 'data-go': `#/nodes/${node.id}`, title: node.name }, reachabilityShape(node), name && h('span', {}, node.name));
    what.addEventListener('mouseenter', () => connect([...store.pathsOf(node.id)], node.id));
    what.addEventListener('mouseleave', () => connect(always));
    drawn.set(node.id, what);
    return what;
  }

  function ring(nodes, label, [width, height]) {
    // A few nodes are not pulled apart.
    const [x, y] = [Math.min((width - label) / 2 - 8, 90 * nodes.length), Math.min(height / 2 - 36, 60 * nodes.length)];
    points.replaceChildren(...nodes.map((node, at) => {
      const angle = (at / nodes.length) * 2 * Math.PI - (nodes.length === 2 ? 0 : Math.PI / 2);
      const what = point(node, true);
      Object.assign(what.style, { width: `${label}px`, left: `${width / 2 + (nodes.length > 1) * x * Math.cos(angle)}px`, top: `${height / 2 - 8 + (nodes.length > 1) * y * Math.sin(angle)}px` });
      return what;
    }));
  }

  function groups(nodes, paths, [width, height]) {
    const worst = new Map();
    for (const { a, b, path } of paths) {
      for (const id of [a, b]) if (path === 'none' || worst.get(id) !== 'none' && (path === 'relay' || !worst.has(id))) worst.set(id, path);
    }
    const of = (node) => (node.presence ? worst.get(node.id) ?? 'idle' : node.refused ? 'refused' : 'away');
    const found = Object.keys(GROUPS).map((name) => [name, nodes.filter((node) => of(node) === name)]).filter(([, members]) => members.length);
    // If there are too many, each group shows some nodes of every reachability.
    const share = Math.min(1, MAX_NODES / nodes.length);
    const shown = found.map(([name, members]) => [name, members.length, members.filter((_, at) => at === 0 || Math.floor(at * share) > Math.floor((at - 1) * share))]);
    const tall = ([cell, line]) => shown.reduce((sum, [, , members]) => sum + TITLE + line * Math.ceil(members.length / Math.floor((width - 2 * SPACE) / cell)), SPACE);
    const [cell, line, named] = CELLS.find((size) => tall(size) <= height) ?? CELLS.at(-1);
    points.style.setProperty('--cell', `${cell}px`);
    points.style.setProperty('--line', `${line}px`);
    points.replaceChildren(...shown.map(([name, count, members]) => h('div', {}, h('p', {}, `${GROUPS[name]}: `, h('b', {}, plural(count, 'node'))), h('div', { class: 'cells' }, members.map((node) => point(node, named))))));
  }

  /** Draws these paths. With a node, it and its peers stand out. */
  function connect(paths, node) {
    const edge = frame.getBoundingClientRect();
    const centre = new Map();
    const taken = [];
    const put = (id) => {
      const box = drawn.get(id)?.firstChild.getBoundingClientRect();
      if (box) centre.set(id, [box.x - edge.x + box.width / 2, box.y - edge.y + box.height / 2]);
    };
    for (const { a, b } of paths) for (const id of [a, b]) if (!centre.has(id)) put(id);
    if (frame.classList.contains('ring')) {
      for (const what of drawn.values()) for (const part of what.children) { const box = part.getBoundingClientRect(); taken.push([box.x - edge.x, box.y - edge.y, box.width, box.height]); }
    }
    const both = paths.filter(({ a, b }) => centre.has(a) && centre.has(b));
    lines.replaceChildren(
      ...both.flatMap(({ a, b, path }) => {
        const [[x1, y1], [x2, y2]] = [centre.get(a), centre.get(b)];
        return ['line', 'hit'].map((part) => s('line', { x1, y1, x2, y2, class: `${part} p-${path}`, 'data-go': `#/paths/${a}/${b}` }));
      }),
      ...both.flatMap(({ a, b, rtt_ms: rtt }) => {
        const text = ms(rtt);
        const place = typeof rtt === 'number' && free(centre.get(a), centre.get(b), 6.2 * text.length + 6, taken);
        return place ? [s('text', { x: place[0], y: place[1] }, text)] : [];
      }));
    frame.classList.toggle('lit', node !== undefined);
    for (const [id, what] of drawn) what.classList.toggle('lit', node !== undefined && (id === node || centre.has(id)));
  }

  function describe(nodes, paths) {
    const kinds = ['direct', 'relay', 'none'];
    const [direct, relayed, none] = kinds.map((kind) => paths.filter((path) => path.path === kind).length);
    const here = nodes.filter((node) => node.presence).length;
    frame.setAttribute('aria-label', `Cluster connection graph: ${plural(here, 'node')} online, ${plural(direct, 'direct path')}, ${plural(relayed, 'relayed path')}, ${plural(none, 'pair')} with no path. See the Nodes and Paths pages for details.`);
    const examples = reachabilityNames.map((name) => nodes.find((node) => node.reachability === name)).filter(Boolean);
    legend.replaceChildren(...examples.map((node) => h('li', {}, h('span', { class: 'what' }, reachabilityShape(node), reachability({ reachability: node.reachability })))), ...kinds.map((name) => h('li', {}, pathBadge(name))));
  }

  const resize = new ResizeObserver(show);
  resize.observe(frame);
  return { element, show, end: () => resize.disconnect() };
}

/** A place on a line for a text of this width, clear of all that is written already. */
function free([x1, y1], [x2, y2], width, taken) {
  for (const part of LABEL_POSITIONS) {
    const [x, y] = [x1 + (x2 - x1) * part, y1 + (y2 - y1) * part];
    const box = [x - width / 2, y - 8, width, 16];
    if (taken.every(([left, top, wide, tall]) => left > box[0] + width || left + wide < box[0] || top > box[1] + 16 || top + tall < box[1])) {
      taken.push(box);
      return [x, y];
    }
  }
  return null;
}
