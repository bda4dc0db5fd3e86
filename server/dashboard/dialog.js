// The confirmation of a change: its fields, what it will do, and the command that does the same. Nothing is sent before the operator
// confirms, and a dialog is not part of the page, so that live updates leave what is typed alone.

import { token } from './api.js';
import { focusKey, h, sentence, set } from './dom.js';

/** How long the outcome of a change is shown. */
const NOTICE_MS = 8000;
/** How long a button says that it has copied. */
const COPIED_MS = 2000;
/** The fields in which leading and trailing spaces are significant. */
const FREE_TEXT = new Set(['owner', 'prefix', 'reason', 'tags', 'user']);

/** A button that opens a dialog, or nothing for a viewer. `about` names its object for screen readers; `key` tells equal names apart. */
export function action(store, words, open, { about, key, main } = {}) {
  if (!store.mayChange()) return null;
  return h('button', { type: 'button', class: main && 'main', 'aria-label': about && `${words}: ${about}`, 'data-key': `${words} ${key ?? about ?? ''}`, onclick: open }, words);
}

/** A field of a dialog, with the attributes of its input. It is a list if there are `choices`, a text area with `rows`, and a check box for that `type`. */
export function field(name, label, { help, choices, ...attributes } = {}) {
  const common = { name, 'aria-describedby': help && `help-${name}`, ...attributes };
  const input = choices ? h('select', common, choices.map(([value, words]) => h('option', { value }, words)))
    : h(attributes.rows ? 'textarea' : 'input', { autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', ...common });
  return h('div', {}, h('label', { class: attributes.type === 'checkbox' ? 'check' : 'field' }, h('span', {}, label), input), help && h('p', { class: 'soft', id: `help-${name}` }, help));
}

/**
 * Asks before a change. `effects`, `command` and `run` take the values of the fields: `effects` returns sentences, `command` the words
 * after `meetpoint`, and `run` makes the change. `run` returns the sentence that reports it, or a view that replaces the question:
 * `{ title, element, end }`. With `preview`, a button asks the server what the change would do, and shows the sentences that it returns.
 */
export function confirm(store, { title, fields = [], effects, command, verb, danger, run, preview }) {
  const dialog = open(title);
  const [list, line] = [h('ul', { id: 'effects' }), h('div', {})];
  const wrong = h('p', { class: 'wrong', role: 'alert' });
  const cancel = h('button', { type: 'button', autofocus: fields.length === 0, onclick: () => dialog.close() }, 'Cancel');
  const submit = h('button', { type: 'submit', class: danger ? 'danger' : 'main' }, verb);
  const forecast = preview && h('ul', { id: 'forecast', 'aria-live': 'polite' });
  const dryRun = preview && h('button', { type: 'button', onclick: showForecast }, 'Dry run');
  const form = h('form', { class: 'body', oninput: describe, onsubmit: send }, fields, list, forecast, line, wrong, h('div', { class: 'buttons' }, cancel, dryRun, submit));
  const values = () => Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, FREE_TEXT.has(name) ? value : value.trim()]));
  function describe() {
    set(wrong);
    if (forecast) set(forecast);
    set(list, effects(values()).filter(Boolean).map((words) => h('li', {}, words)));
    set(line, copyable('Equivalent command', commandLine(store, command(values())), 'command'));
  }
  async function showForecast() {
    if (!form.reportValidity()) return;
    describe();
    const asked = values();
    try {
      const sentences = await preview(asked);
      if (JSON.stringify(asked) === JSON.stringify(values())) set(forecast, sentences.map((words) => h('li', {}, h('b', {}, words))));
    } catch (error) {
      set(wrong, error.problem ? failure(error) : 'The server did not respond.');
    }
  }
  async function send(event) {
    event.preventDefault();
    if (form.ariaBusy) return;
    [form.ariaBusy, cancel.disabled, wrong.textContent] = ['true', true, ''];
    try {
      finish(dialog, await run(values()));
    } catch (error) {
      if (dialog.open) set(wrong, failure(error));
      else notify(failure(error));
    }
    [form.ariaBusy, cancel.disabled] = [null, false];
    store.reload();
  }
  // The answer may have a secret that is shown only once.
  dialog.addEventListener('cancel', (event) => { if (form.ariaBusy) event.preventDefault(); });
  dialog.setAttribute('aria-describedby', 'effects');
  describe();
  dialog.append(form);
  dialog.showModal();
}

/** Closes the open dialog: the operator has signed out, or has left its page. */
export function closeDialog() {
  document.querySelector('dialog')?.close();
}

/** A text to be copied, with its label and a button for that. */
export function copyable(label, text, kind) {
  // A flag is not broken at its hyphens.
  const shown = h('pre', { class: kind }, text.split(/((?<= )--[a-z-]{1,20})/).map((part, at) => (at % 2 ? h('span', {}, part) : part)));
  async function copy({ target }) {
    try {
      await navigator.clipboard.writeText(text);
      target.textContent = 'Copied';
    } catch {
      getSelection().selectAllChildren(shown);
      target.textContent = 'Selected';
    }
    setTimeout(() => { target.textContent = 'Copy'; }, COPIED_MS);
  }
  return h('div', { class: 'copyable', role: 'group', 'aria-label': label }, h('span', { class: 'soft' }, label), h('button', { type: 'button', class: 'quiet', 'aria-live': 'polite', onclick: copy }, 'Copy'), shown);
}

/** The words of a field that takes several. */
export const listed = (text) => text.split(/[\s,]+/).filter(Boolean);

/** A flag of a command, or nothing without a value. */
export function flag(name, value) {
  if (!value) return [];
  // A value of its own that begins with a hyphen would be taken for a flag.
  return String(value).startsWith('-') ? [`--${name}=${value}`] : [`--${name}`, String(value)];
}

let noticeTimer = null;
/** Reports the outcome of a change, also to screen readers. */
export function notify(words) {
  const notice = document.getElementById('notice');
  set(notice, words);
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => set(notice), NOTICE_MS);
}

/** The reason of a failed change, and the remedy. */
function failure(error) {
  // A proxy's own error page has no problem details.
  if (!error.problem) return 'The server did not respond, but the change may still have been applied. Check the audit log before you try again.';
  // The hint for an invalid field only refers to the detail.
  return sentence(`Error: ${[error.message, error.problem.code !== 'invalid' && error.problem.hint].filter(Boolean).join('; ')}.`);
}

function open(title) {
  closeDialog();
  notify(null);
  const opener = document.activeElement.dataset.key;
  const dialog = h('dialog', { class: 'card', 'aria-labelledby': 'dialog-title' }, h('header', {}, h('h2', { id: 'dialog-title' }, title)));
  dialog.addEventListener('close', () => {
    dialog.remove();
    // The button that opened the dialog may have been drawn anew.
    const main = document.getElementById('main');
    if (document.activeElement === document.body && !focusKey(main, opener)) main.focus({ preventScroll: true });
  });
  document.body.append(dialog);
  return dialog;
}

function finish(dialog, outcome) {
  if (typeof outcome === 'string') {
    dialog.close();
    notify(outcome);
    return;
  }
  // Browsers close a dialog at the second Escape, whatever the page says. After a sign-out nothing is shown.
  if (!token.get()) { outcome.end?.(); return; }
  const next = open(outcome.title);
  next.append(h('div', { class: 'body' }, outcome.element, h('div', { class: 'buttons' }, h('button', { type: 'button', onclick: () => next.close() }, 'Close'))));
  next.addEventListener('close', () => outcome.end?.());
  next.showModal();
}

/** The command with these words, quoted for a POSIX shell. */
function commandLine(store, words) {
  const quoted = (word) => (/^(?![=@])[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const { name } = store.cluster;
  return ['meetpoint', words, flag('cluster', name !== 'default' && name)].flat(2).map(quoted).join(' ');
}

/** Offers several changes, as pairs of words and a function. It serves a row that has no room for their buttons. */
export function choose(title, changes) {
  const dialog = open(title);
  const button = ([words, ask]) => h('button', { type: 'button', onclick() { dialog.close(); ask?.(); } }, words);
  dialog.append(h('div', { class: 'body' }, [...changes, ['Cancel']].map(button)));
  dialog.showModal();
}
