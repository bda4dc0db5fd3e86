// Elements, words and numbers. Text from nodes and servers is inserted as text and never as markup, which the page's policy (trusted
// types) also forbids.

const SVG = 'http://www.w3.org/2000/svg';

/** An element: attributes, listeners (`onclick`), and children, which are elements or text. */
export function h(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** An SVG element, with the arguments of `h`. */
export function s(tag, attributes, ...children) {
  return fill(document.createElementNS(SVG, tag), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith('on')) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value === true ? '' : String(value));
  }
  element.append(...children.flat(3).filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

/** Replaces all children. A link or a button that has the focus keeps it. */
export function set(element, ...children) {
  keepingFocus(element, () => element.replaceChildren(...children.flat(3).filter((child) => child !== null && child !== undefined && child !== false)));
}

/** Changes what is inside an element. If the link or the button with the focus is gone then, its successor gets the focus. */
export function keepingFocus(element, change) {
  const held = element.contains(document.activeElement) ? keyOf(document.activeElement) : null;
  change();
  if (held && !element.contains(document.activeElement) && !focusKey(element, held)) document.getElementById('main').focus({ preventScroll: true });
}

const keyOf = (control) => control.dataset.key ?? control.getAttribute('href');

/** Gives the focus to the link with this target, or the button with this `data-key`. False if there is none. */
export function focusKey(element, key) {
  const found = [...element.querySelectorAll('a, [data-key]')].find((control) => keyOf(control) === key);
  found?.focus({ preventScroll: true });
  return Boolean(found);
}

const SHAPES = {
  PublicOpen: () => s('path', { d: 'M6.500 0 8.400 4.600 13 5 9.500 8.200 10.600 13 6.500 10.400 2.400 13 3.500 8.200 0 5 4.600 4.600Z' }),
  PublicReachable: () => s('path', { d: 'M6.500 0 13 6.500 6.500 13 0 6.500Z' }),
  PublicUndefined: () => s('path', { d: 'M3.500 .5h6L13 6.500l-3.500 6h-6L0 6.500Z' }),
  Private: () => s('rect', { x: 1, y: 1, width: 11, height: 11, rx: 2.5 }),
  Loopback: () => s('circle', { cx: 6.5, cy: 6.5, r: 5.5 }),
  Unreachable: () => s('path', { d: 'M6.500 1 13 12.500H0Z' }),
  unknown: () => s('circle', { cx: 6.5, cy: 6.5, r: 3.5 }),
};

const CLASSES = {
  PublicOpen: 'Public, accepts unsolicited connections',
  PublicReachable: 'Public, reachable',
  PublicUndefined: 'Public, unverified',
  Private: 'Private',
  Loopback: 'Loopback',
  Unreachable: 'Unreachable',
};
const DASHES = { direct: undefined, relay: '6 3', none: '1.500 4' };
const PATHS = { direct: 'Direct', relay: 'Relayed', none: 'No path' };
const REACHABILITIES = {
  public: { label: 'Public', draw: SHAPES.PublicReachable },
  hole_punching: { label: 'Hole punching', draw: SHAPES.PublicUndefined },
  private_only: { label: 'Private only', draw: SHAPES.Private },
  relay_only: { label: 'Relay only', draw: SHAPES.Unreachable },
};

export const reachabilityNames = Object.keys(REACHABILITIES);

/** The shape of a node's class. */
export function shape(name) {
  const known = CLASSES[name] ? name : 'unknown';
  const inside = SHAPES[known]();
  inside.setAttribute('class', `c-${known}`);
  return s('svg', { class: 'shape', viewBox: '0 0 13 13', 'aria-hidden': 'true' }, inside);
}

/** A node's class: its shape and its name. */
export function kind(name) {
  return h('span', { class: 'what' }, shape(name), CLASSES[name] ?? (name ? String(name) : 'Not classified yet'));
}

/** The reachability of a node or of its event, in words. A node that is not connected has none. */
export const reachability = (node) => (node.presence?.page ? 'Web page' : REACHABILITIES[node.reachability]?.label ?? '–');

/** The shape that represents a node's reachability. */
export function reachabilityShape(node) {
  const known = REACHABILITIES[node.reachability];
  if (!known) return shape('unknown');
  const inside = known.draw();
  inside.setAttribute('class', `r-${node.reachability}`);
  return s('svg', { class: 'shape', viewBox: '0 0 13 13', 'aria-hidden': 'true' }, inside);
}

/** Turns an enumerated value from the API into a label. */
export const capitalized = (word) => word && word[0].toUpperCase() + word.slice(1);

/** Returns a node's NAT mapping behavior, and marks it if it is only assumed. */
export const natMapping = (node) => (node?.mapping_assumed ? 'endpoint-independent (assumed)' : node?.mapping);

/** A kind of path: its line and its name. */
export function path(name) {
  const known = PATHS[name] ? name : 'none';
  const line = s('path', { d: 'M0 6.500h22', class: `stroke p-${known}`, 'stroke-dasharray': DASHES[known] });
  return h('span', { class: 'what' }, s('svg', { class: 'shape line', viewBox: '0 0 22 13', 'aria-hidden': 'true' }, line), PATHS[known]);
}

const STATES = {
  good: () => s('circle', { cx: 6.5, cy: 6.5, r: 5, class: 's-good' }),
  warn: () => s('path', { d: 'M6.500 1 13 12.500H0Z', class: 's-warn' }),
  bad: () => s('rect', { x: 1.5, y: 1.5, width: 10, height: 10, class: 's-bad' }),
  split: () => s('path', { d: 'M1 1.500h4v10H1ZM8 1.500h4v10H8Z', class: 's-warn' }),
  idle: () => s('path', { d: 'M1 5h11v3H1Z', class: 's-idle' }),
};

/** A state: a shape and words. */
export function state(how, ...words) {
  return h('span', { class: 'what' }, s('svg', { class: 'shape', viewBox: '0 0 13 13', 'aria-hidden': 'true' }, STATES[how]()), h('span', {}, words));
}

/** Milliseconds with two or three significant digits. */
export function ms(value) {
  if (typeof value !== 'number' || !Number.isFinite(value)) return '–';
  if (value >= 10_000) return `${(value / 1000).toFixed(0)} s`;
  if (value >= 1_000) return `${(value / 1000).toFixed(1)} s`;
  return `${value >= 10 ? value.toFixed(0) : value.toFixed(value >= 1 ? 1 : 2)} ms`;
}

export function bytes(value) {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];
  let at = 0;
  while (value >= 1000 && at < units.length - 1) { value /= 1000; at += 1; }
  return `${at === 0 || value >= 100 ? value.toFixed(0) : value.toFixed(1)} ${units[at]}`;
}

export function count(value) {
  return String(value).replace(/\B(?=(\d{3})+$)/g, ',');
}

export function plural(value, one, many = `${one}s`) {
  return `${count(value)} ${value === 1 ? one : many}`;
}

export function span(seconds) {
  if (seconds < 60) return `${Math.max(0, Math.round(seconds))} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)} h`;
  return plural(Math.floor(seconds / 86_400), 'day');
}

/** The time since then, with the exact time as its title. `skew` is how far the server's clock is ahead of this one. */
export function ago(unixMs, skew = 0) {
  if (!unixMs) return '–';
  const then = new Date(unixMs);
  return h('time', { datetime: then.toISOString(), title: then.toLocaleString() }, `${span((Date.now() + skew - unixMs) / 1000)} ago`);
}

/** A time of day in this browser's time zone, with the date unless it is today's. */
export function clock(unixMs) {
  const then = new Date(unixMs);
  const day = then.toDateString() === new Date(Date.now()).toDateString() ? '' : `${then.toLocaleDateString([], { month: 'short', day: 'numeric' })} `;
  return h('time', { datetime: then.toISOString(), title: then.toLocaleString([], { timeZoneName: 'short' }) }, day + then.toTimeString().slice(0, 8));
}

/** A date and a time of day in this browser's time zone. */
export function date(unixMs) {
  const then = new Date(unixMs);
  return h('time', { datetime: then.toISOString() }, then.toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' }));
}

/** A sentence of the server. Commands and flags in it are marked as code, so that they are not broken and can be copied. */
export function sentence(text) {
  return text.split(/(`[^`]+`|(?<![\w-])--[a-z][\w-]*)/).map((part, at) => (at % 2 ? h('code', {}, part.replaceAll('`', '')) : part));
}

/** A name for text without markup, where its characters must not change the direction of others. */
export function isolated(name) {
  return /[\u0590-\u08ff\u200e\u200f\u202a-\u202e\u2066-\u2069\ufb1d-\ufdff\ufe70-\ufeff]/.test(name) ? `\u2068${name}\u2069` : name;
}

/** The beginning of an id, with the complete id as its title. */
export function short(id) {
  return h('code', { title: id }, `${id.slice(0, 8)}…`);
}

export function card(title, extra, ...body) {
  return h('section', { class: 'card', 'aria-label': title }, h('header', {}, h('h2', {}, title), extra), body);
}

export function facts(rows) {
  return h('dl', { class: 'facts' }, rows.filter(Boolean).map(([name, ...value]) => [h('dt', {}, name), h('dd', {}, value)]));
}

/** A colour of the style sheet, in the form that a canvas needs. */
export function colour(name) {
  const probe = h('span', {});
  probe.style.color = `var(--${name})`;
  document.body.append(probe);
  const found = getComputedStyle(probe).color;
  probe.remove();
  return found;
}
