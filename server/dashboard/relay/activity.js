// @ts-check
// The cards with the relays' refusals, and with each user's usage and quota.

import { all, get } from '../api.js';
import { ago, bytes, card, count, h, sentence, set, state } from '../dom.js';
import { table } from '../table.js';

/** @typedef {import('./diagnosis.js').Refusal} Refusal */
/** @typedef {{ user: string, used: number, quota?: number }} Usage */

/** The number of usage records and quotas that are loaded. */
const MAX_USERS = 2000;
/** The user whose quota applies to everyone without their own. */
const DEFAULT_USER = '*';

/** @param {any} store */
export function refusalsCard(store) {
  const list = table('Refusals', [
    { title: 'Last', cell: (/** @type {Refusal} */ one) => ago(one.last_unix_ms, store.skew), value: (/** @type {Refusal} */ one) => one.last_unix_ms },
    { title: 'User', cut: true, cell: (/** @type {Refusal} */ one) => h('bdi', {}, one.account ?? (one.user || '–')) },
    { title: 'Client', minor: true, cell: (/** @type {Refusal} */ one) => [h('code', {}, one.client), h('div', { class: 'soft' }, 'at ', one.relay)] },
    { title: 'Peer', cell: (/** @type {Refusal} */ one) => h('code', {}, one.peer ?? '–') },
    { title: 'Reason', long: true, cell: (/** @type {Refusal} */ one) => sentence(one.message), value: (/** @type {Refusal} */ one) => one.reason },
    { title: 'Setting', cell: (/** @type {Refusal} */ one) => h('code', {}, one.setting ?? '–') },
    { title: 'Count', right: true, cell: (/** @type {Refusal} */ one) => count(one.count), value: (/** @type {Refusal} */ one) => one.count },
  ], 'The relay has not rejected anything since it started.');
  const totals = h('p', { class: 'soft push' });

  /** @param {AbortSignal} signal */
  async function load(signal) {
    const refusals = await get('/v1/relay/refusals', signal);
    const counts = Object.entries(refusals.totals).map(([reason, total]) => `${reason.replaceAll('_', ' ')} ${count(total)}`);

    set(totals, counts.length > 0 && `In total: ${counts.join(', ')}`);
    list.show(refusals.items);
  }
  return { element: card('Refusals', totals, list.element), load };
}

/** @param {any} store */
export function usageCard(store) {
  const list = table('Usage and quotas', [
    { title: 'User', cut: true, cell: (/** @type {Usage} */ one) => h('bdi', {}, one.user), value: (/** @type {Usage} */ one) => one.user },
    { title: 'Relayed today', right: true, cell: (/** @type {Usage} */ one) => bytes(one.used), value: (/** @type {Usage} */ one) => one.used },
    { title: 'Daily quota', right: true, cell: quotaCell, value: (/** @type {Usage} */ one) => one.quota },
  ], 'No user has relayed anything today.');
  const summary = h('p', { class: 'soft push' });

  /** @param {AbortSignal} signal */
  async function load(signal) {
    const today = new Date(Date.now() + store.skew).toISOString().slice(0, 10);
    const [records, quotas] = await Promise.all([all(`/v1/relay/usage?period=${today}`, signal, MAX_USERS), all('/v1/relay/quotas', signal, MAX_USERS)]);
    const used = new Map(records.map((one) => [one.user, one.bytes_to_peer + one.bytes_to_client]));
    const limits = new Map(quotas.map((one) => [one.user, one.bytes_per_day]));

    const fallback = limits.get(DEFAULT_USER);
    limits.delete(DEFAULT_USER);
    const users = [...new Set([...used.keys(), ...limits.keys()])];
    const rows = users.map((user) => ({ user, used: used.get(user) ?? 0, quota: limits.get(user) ?? fallback }));

    const isPartial = Math.max(records.length, quotas.length) >= MAX_USERS;
    set(summary, `Days start at midnight UTC. ${fallback ? `The default quota is ${bytes(fallback)}.` : 'There is no default quota.'}`,
      isPartial && ` Only the first ${count(MAX_USERS)} users are listed.`);
    list.show(rows.sort((a, b) => b.used - a.used));
  }
  return { element: card('Usage and quotas', summary, list.element), load };
}

/** @param {Usage} usage */
function quotaCell({ used, quota }) {
  if (quota === undefined) return 'None';
  return used >= quota ? state('bad', bytes(quota), ', used up') : bytes(quota);
}
