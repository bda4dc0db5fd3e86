// A table of any length. Only the rows near the visible ones are in the page.

import { h, keepingFocus, plural } from './dom.js';

/** Height of a row, as in the style sheet, until one is measured. */
const ROW = 38;
/** The columns that a phone has room for. With more, it shows each row as a block. */
const PHONE_COLUMNS = 3;
/** Additional rows above and below the visible ones. */
const MARGIN = 12;
/** Up to this number all rows are in the page, so that the browser can search and print them. */
const WHOLE = 60;

/**
 * `columns`: { title, cell(row), value(row), unit, right, minor, cut, long, actions }, or `false` for none. `long` text is broken into lines, and
 * a phone leaves out what is `minor`. A column with a `value`, which is text or a number, can be sorted, and is in the file that `save`
 * writes. `show` replaces the rows.
 */
export function table(label, wanted, empty) {
  const columns = wanted.filter(Boolean);
  const stacks = columns.filter((column) => !column.minor).length > PHONE_COLUMNS || columns.some((column) => column.long || column.actions);
  const body = h('tbody', {});
  const heads = columns.map((column) => h('th', { scope: 'col', class: css(column) }, column.value ? h('button', { type: 'button', onclick: () => sort(column) }, column.title) : h('span', {}, column.title)));
  const grid = h('table', { class: stacks && 'stacks' }, h('caption', { class: 'unseen' }, label), h('thead', {}, h('tr', {}, heads)), body);
  const nothing = h('p', { class: 'empty' }, empty);
  const frame = h('div', { class: 'frame', tabindex: '0', role: 'region', 'aria-label': `${label}, scrollable` }, grid);
  const element = h('div', {}, frame, nothing);
  let given = [];
  let rows = [];
  let shown = '';
  let by = null;
  let down = false;

  /** Sorts upwards, then downwards, then in the page's own order. */
  function sort(column) {
    if (by !== column) [by, down] = [column, false];
    else if (down) by = null;
    else down = true;
    for (const [at, head] of heads.entries()) {
      if (columns[at] === by) head.setAttribute('aria-sort', down ? 'descending' : 'ascending');
      else head.removeAttribute('aria-sort');
    }
    order();
    draw(true);
  }

  function order() {
    rows = by ? [...given].sort((a, b) => (down ? -1 : 1) * compare(by.value(a), by.value(b))) : given;
  }

  function draw(force) {
    const whole = rows.length <= WHOLE;
    frame.classList.toggle('windowed', !whole);
    const height = (!whole && body.querySelector('tr:not(.filler)')?.getBoundingClientRect().height) || ROW;
    const first = whole ? 0 : Math.max(0, Math.floor(frame.scrollTop / height) - MARGIN);
    const last = whole ? rows.length : Math.min(rows.length, Math.ceil((frame.scrollTop + frame.clientHeight) / height) + MARGIN);
    const window = `${first}-${last} ${height}`;
    if (!force && window === shown) return;
    shown = window;
    const lines = rows.slice(first, last).map((row, at) => h('tr', { class: row.away ? 'away' : undefined, 'aria-rowindex': first + at + 2 },
      columns.map((column) => h('td', { class: css(column), 'data-label': stacks && column.title }, column.cell(row)))));
    const [above, below] = [first, rows.length - last].map((left) => filler(left * height, columns.length));
    keepingFocus(body, () => update(body, [above, ...lines, below].filter(Boolean)));
  }

  frame.addEventListener('scroll', () => draw(false), { passive: true });
  return {
    element,
    save: () => save(label, columns.filter((column) => column.value), rows),
    show(next) {
      given = next;
      order();
      grid.setAttribute('aria-rowcount', String(rows.length + 1));
      frame.setAttribute('aria-label', `${label}, ${plural(rows.length, 'row')}, scrollable`);
      frame.hidden = rows.length === 0;
      nothing.hidden = rows.length !== 0;
      draw(true);
      // The frame has its height only when there are rows in it.
      draw(false);
    },
  };
}

/** Replaces only the cells that differ: a button that is replaced between press and release gets no click. */
function update(body, lines) {
  const isSame = (line, at) => line.cloneNode().isEqualNode(body.rows[at].cloneNode());
  if (lines.length !== body.rows.length || !lines.every(isSame)) {
    body.replaceChildren(...lines);
    return;
  }
  for (const [at, line] of lines.entries()) {
    const present = [...body.rows[at].cells];
    for (const [column, cell] of [...line.cells].entries()) if (!cell.isEqualNode(present[column])) present[column].replaceWith(cell);
  }
}

function css(column) {
  return ['right', 'minor', 'cut', 'long', 'actions'].filter((name) => column[name]).join(' ') || undefined;
}

function filler(height, columns) {
  if (height <= 0) return null;
  const cell = h('td', { colspan: columns });
  cell.style.height = `${height}px`;
  return h('tr', { class: 'filler', 'aria-hidden': 'true' }, cell);
}

/** Missing values come last in ascending order. */
function compare(a, b) {
  const [noA, noB] = [a ?? '', b ?? ''].map((value) => value === '');
  if (noA || noB) return noA - noB;
  return typeof a === 'number' && typeof b === 'number' ? a - b : String(a).localeCompare(String(b), undefined, { numeric: true });
}

/** Removes control characters, and marks every possible start of a cell that could be a formula. */
function disarm(text) {
  const printable = text.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, '\ufffd');
  // Where semicolons separate cells, quotes only protect the first column.
  return printable.replace(/(^|;)(?=[\s"]*[=+\-@])/g, "$1'");
}

/** Hands the rows to the browser as a file for spreadsheets (RFC 4180). */
function save(label, columns, rows) {
  const field = (value) => {
    // A spreadsheet would run text that begins like a formula. Nodes choose their names.
    const text = typeof value === 'string' ? disarm(value) : String(value === undefined || value === null ? '' : Number(value.toFixed(3)));
    // In some locales, a semicolon also separates cells.
    return /[",;\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  const lines = [columns.map((column) => (column.unit ? `${column.title} (${column.unit})` : column.title)), ...rows.map((row) => columns.map((column) => column.value(row)))];
  // The byte order mark tells Excel that the file is UTF-8.
  const file = new Blob(['\ufeff', lines.map((line) => `${line.map(field).join(',')}\r\n`).join('')], { type: 'text/csv' });
  const link = h('a', { href: URL.createObjectURL(file), download: `meetpoint-${label.toLowerCase()}.csv` });
  link.click();
  URL.revokeObjectURL(link.href);
}
