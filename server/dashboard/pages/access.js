// @ts-check
// Who may reach whom: the cluster's access rules, the issuers of passes, and the users who are locked out.

import { addIssuer, isSegment, lockUser, removeIssuer, unlockUser } from '../actions/access.js';
import { all, get, getWithComments, unlessGone } from '../api.js';
import { action, field } from '../dialog.js';
import { ago, card, count, h, isolated, set } from '../dom.js';
import { actionColumn, asking, atHomeOnly, head, withActions } from '../parts.js';
import { table } from '../table.js';
import { rulesEditor } from './rules.js';

/** @typedef {import('../actions/access.js').Store} Store */
/** @typedef {import('../actions/access.js').Issuer} Issuer */
/** @typedef {import('../actions/access.js').Lockout} Lockout */

/** Lock-outs that are read: each reading has to stay within the rate limit. */
const MAX_LOCKOUTS = 2000;

/** @type {(store: Store) => object} */
export function access(store) {
  if (store.cluster.foreign) return atHomeOnly('Access');
  /** @type {Issuer[]} */
  let known = [];
  const notes = h('div', {});
  const rules = rulesEditor(store);
  const more = h('p', { class: 'soft', hidden: true }, `Showing the first ${count(MAX_LOCKOUTS)} users. Run `, h('code', {}, 'meetpoint users list'), ' to see all of them.');
  const issuers = table('Issuers', [
    { title: 'Name', cut: true, cell: (/** @type {Issuer} */ one) => h('b', {}, one.name) },
    { title: 'Issuer (iss)', long: true, cell: (/** @type {Issuer} */ one) => one.issuer },
    { title: 'Audience (aud)', long: true, cell: (/** @type {Issuer} */ one) => one.audience },
    { title: 'Keys', long: true, cell: keys },
    actionColumn(store, (/** @type {Issuer} */ one) => action(store, 'Remove', () => removeIssuer(store, one), { about: one.name })),
  ], 'No issuers yet. Add one to let your application’s backend sign passes (JWTs) for its users.');
  const lockouts = table('Locked-out users', [
    { title: 'User', cut: true, cell: (/** @type {Lockout} */ one) => h('b', { title: one.owner }, one.owner), value: (/** @type {Lockout} */ one) => one.owner },
    { title: 'Locked out', cell: (/** @type {Lockout} */ one) => ago(one.since_unix_ms, store.skew), value: (/** @type {Lockout} */ one) => one.since_unix_ms },
    actionColumn(store, (/** @type {Lockout} */ one) => isSegment(one.owner) && action(store, 'Unlock', () => unlockUser(store, one), { about: one.owner })),
  ], 'No users are locked out.');
  const end = asking(store, notes, async (/** @type {AbortSignal} */ signal) => {
    const base = store.base();
    const [stored, found, locked] = await Promise.all([getWithComments(`${base}/rules`, signal).catch(unlessGone), get(`${base}/issuers`, signal), all(`${base}/lockouts`, signal, MAX_LOCKOUTS)]);
    known = found.items;
    rules.show(stored);
    issuers.show(known);
    lockouts.show(locked);
    more.hidden = locked.length < MAX_LOCKOUTS;
  });
  const heading = withActions(head('Access'), action(store, 'Add issuer', () => addIssuer(store, known)), action(store, 'Lock out user', () => lockUser(store)));
  const element = [heading, notes, h('div', { class: 'wide' }, rules.element, explanation(store)), card('Issuers', null, issuers.element), card('Locked-out users', more, lockouts.element)];
  return { title: 'Access', element, end };
}

/** @type {(issuer: Issuer) => HTMLElement} */
function keys(issuer) {
  const algorithms = issuer.keys.map((key) => key.algorithm).join(', ') || 'No keys yet';
  return h('span', {}, algorithms, issuer.jwks_url && ` from ${issuer.jwks_url}`, issuer.jwks_error && h('span', { class: 'wrong' }, ` (${issuer.jwks_error})`));
}

/**
 * The card that names the saved rules by which one node may reach another.
 * @type {(store: Store) => HTMLElement}
 */
function explanation(store) {
  const answer = h('div', { role: 'status' });
  let asked = 0;
  /** @type {(event: Event & { target: HTMLFormElement }) => Promise<void>} */
  async function onsubmit(event) {
    event.preventDefault();
    const own = ++asked;
    const [from, to] = [...new FormData(event.target).values()].map((name) => String(name).trim());
    const lines = await get(`${store.base()}/rules/explain?${new URLSearchParams({ from, to })}`).then((found) => sentences(found, `${from} to reach ${to}`), (error) => [error.message]);
    if (own === asked) set(answer, lines.map((line) => h('p', {}, line)));
  }
  return card('Check access', h('p', { class: 'soft' }, 'Uses the saved rules.'), h('form', { class: 'body stack', onsubmit },
    field('from', 'Source node', { required: true }), field('to', 'Destination node', { required: true }), h('div', {}, h('button', { type: 'submit' }, 'Check')), answer));
}

/** @type {(found: { has_rules: boolean, rules: { index: number, name?: string, allow: string[] }[] }, reach: string) => string[]} */
function sentences({ has_rules: hasRules, rules }, reach) {
  if (!hasRules) return [`This cluster has no access rules, so it allows ${reach}.`];
  if (rules.length === 0) return [`No rule allows ${reach}.`];
  return rules.map(({ index, name, allow }) => `rules[${index}]${name ? ` (${isolated(name)})` : ''} allows ${reach}: ${allow.join(', ')}`);
}
