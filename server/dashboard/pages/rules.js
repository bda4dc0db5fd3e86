// @ts-check
// The editor of a cluster's access rules. The server gets the unchanged text, so its line numbers are the editor's.

import { removeRules, saveRules } from '../actions/access.js';
import { change } from '../api.js';
import { action } from '../dialog.js';
import { card, h, plural, sentence, set } from '../dom.js';

/** @typedef {import('../actions/access.js').Store} Store */
/** @typedef {import('../actions/access.js').Rules} Rules */

const EXAMPLE = {
  rules: [{ name: 'own devices', from: ['*'], to: ['same-owner'], allow: ['*'] }],
  tests: [{ from: { owner: 'ann' }, to: { owner: 'bob' }, deny: ['*'] }],
};
/** Each cluster's edited `text`, and the `base` from which the edit began. They outlast a visit to another page. */
const drafts = new Map();

/**
 * The card, and `show`, which takes the server's rules or `null`. It leaves an edited text alone.
 * @type {(store: Store) => { element: HTMLElement, show: (rules: string | null) => void }}
 */
export function rulesEditor(store) {
  const draft = (store.mayChange() && drafts.get(store.cluster.name)) || { base: '', text: '' };
  drafts.set(store.cluster.name, draft);
  let stored = '';
  const about = h('p', { class: 'soft' });
  const verdict = h('p', { id: 'verdict', role: 'status' });
  const input = h('textarea', { rows: 14, wrap: 'off', spellcheck: 'false', autocapitalize: 'none', readonly: !store.mayChange(), 'aria-label': 'Access rules (JSON)', 'aria-describedby': 'verdict', oninput() { draft.text = input.value; set(verdict); } }, draft.text);
  const remove = action(store, 'Remove all rules', () => removeRules(store));
  const buttons = h('div', { class: 'buttons' }, action(store, 'Validate', check), action(store, 'Save', save, { main: true }), action(store, 'Discard changes', reset), remove);
  const body = h('div', { class: 'body stack', hidden: true }, input, verdict, buttons);
  function reset() {
    input.value = draft.text = draft.base = stored;
    set(verdict);
  }
  /** @type {(rules: string | null) => void} */
  function show(rules) {
    stored = rules ? editable(rules) : format(EXAMPLE);
    if (draft.text === draft.base && draft.base !== stored) reset();
    about.textContent = rules ? 'Anything that these rules do not allow is denied.' : `This cluster has no access rules, so all nodes can connect to each other.${remove ? ' The rules below take effect only if you save them.' : ''}`;
    body.hidden = !rules && !remove;
    if (remove) remove.hidden = !rules;
  }
  /** Returns the document, unless it has a mistake or was edited meanwhile. */
  async function check() {
    const { text } = draft;
    const answer = await change('PUT', `${store.base()}/rules?dry_run=true`, text || '{}').catch((error) => error);
    if (text !== draft.text || !input.isConnected) return null;
    if (!(answer instanceof Error)) {
      set(verdict, `Validation passed: ${plural(answer.rules.length, 'rule')} and ${plural(answer.tests?.length ?? 0, 'test')}.`);
      return answer;
    }
    const range = locate(text, answer.message);
    set(verdict, h('span', { class: 'wrong' }, range && `Line ${select(input, range)}: `, 'problem' in answer && answer.problem ? sentence(answer.message) : 'The server did not respond.'));
    return null;
  }
  async function save() {
    const checked = await check();
    if (!checked) return;

    const { text } = draft;
    saveRules(store, { text, count: checked.rules.length }, draft.base !== stored, (rules) => {
      show(isJson(text) ? JSON.stringify(rules) : text);
      reset();
    });
  }
  return { element: card('Access rules', about, body), show };
}

/** @type {(text: string) => boolean} */
function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Text with comments keeps its layout. A text area always uses line feeds.
 * @type {(text: string) => string}
 */
const editable = (text) => (isJson(text) ? format(JSON.parse(text)) : text.replace(/\r\n?/g, '\n'));

/**
 * JSON with one line for each rule and test.
 * @type {(rules: Rules) => string}
 */
function format(rules) {
  /** @type {(entry: object) => string} */
  const line = (entry) => `\n    ${JSON.stringify(entry, null, 1).replace(/,\n */g, ', ').replace(/\n */g, '')}`;
  return `{\n${Object.entries(rules).map(([name, list]) => `  "${name}": [${list.map(line).join()}\n  ]`).join(',\n')}\n}\n`;
}

/**
 * The start and end of what the server's message names: a line, or a place such as `rules[2].to[0]`.
 * @type {(text: string, message: string) => number[] | null}
 */
function locate(text, message) {
  const line = / at line (\d+) column \d+$/.exec(message);
  if (line) {
    const lines = text.split('\n').slice(0, Math.max(1, Number(line[1])));
    const end = lines.join('\n').length;
    return [end - lines[lines.length - 1].length, end];
  }
  const wanted = message.split(':')[0].match(/\w+/g)?.join();
  // An index for each open array, and a key for each open object: `null` until it is read.
  /** @type {(string | number | null)[]} */
  const path = [];
  for (const { 0: token, index } of text.matchAll(/"(?:[^"\\]|\\.)*"|\/\/.*|\/\*[^]*?\*\/|[{}[\],]/g)) {
    if (token.startsWith('/')) continue;
    const last = path.length - 1;
    if (token === '}' || token === ']') path.pop();
    else if (token === ',') path[last] = typeof path[last] === 'number' ? path[last] + 1 : null;
    else if (path[last] === null) path[last] = token.slice(1, -1);
    else if (path.join() === wanted) return [index, index + token.length];
    else if (token === '{' || token === '[') path.push(token === '[' ? 0 : null);
  }
  return null;
}

/**
 * Selects a range, and returns the number of its line.
 * @type {(input: HTMLTextAreaElement, range: number[]) => number}
 */
function select(input, [start, end]) {
  // Browsers scroll to the caret when a field gets the focus, but not to a selection.
  input.blur();
  input.setSelectionRange(start, start);
  input.focus();
  input.setSelectionRange(start, end);
  return input.value.slice(0, start).split('\n').length;
}
