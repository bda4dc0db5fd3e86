// The join tokens of the cluster. The server does not store the tokens themselves, so only their ids are shown.

import { createToken, joinedBy, revokeToken, tokenName } from '../actions/tokens.js';
import { all } from '../api.js';
import { action } from '../dialog.js';
import { capitalized, count, date, h, state } from '../dom.js';
import { actionColumn, asking, atHomeOnly, filter, head, some, withActions } from '../parts.js';
import { table } from '../table.js';

/** The states of tokens, in the order of the list: their shape and their word. */
const STATES = { active: ['good', 'Active'], used_up: ['idle', 'Used up'], expired: ['idle', 'Expired'], revoked: ['bad', 'Revoked'] };

export function tokens(store) {
  if (store.cluster.foreign) return atHomeOnly('Tokens');
  let known = [];
  const notes = h('div', {});
  const found = filter('Search', show);
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Join tokens', [
    { title: 'Label', cut: true, cell: (one) => h('b', { title: one.label }, one.label || '–'), value: (one) => one.label },
    { title: 'ID', cell: (one) => h('code', {}, one.id), value: (one) => one.id },
    { title: 'Status', cell: (one) => state(...STATES[one.state]), value: (one) => one.state },
    { title: 'Uses', right: true, cell: (one) => count(one.uses) + (one.max_uses ? ` of ${count(one.max_uses)}` : ''), value: (one) => one.uses },
    { title: 'Usable by', minor: true, cell: (one) => [one.kind === 'invitation' ? 'One invited machine' : `${capitalized(one.scope)}s`, one.name_pattern && [' matching ', h('code', {}, one.name_pattern)], one.kind === 'approval' && ' (approval required)'] },
    { title: 'Expires', cell: (one) => (one.expires_unix_ms ? date(one.expires_unix_ms) : 'Never'), value: (one) => one.expires_unix_ms },
    { title: 'Created', minor: true, cell: (one) => date(one.created_unix_ms), value: (one) => one.created_unix_ms },
    actionColumn(store, (one) => revoking(store, one)),
  ], 'No tokens found.');
  function show() {
    const rank = (one) => Object.keys(STATES).indexOf(one.state);
    const fitting = known.filter((one) => found.fits(one.label, one.id, STATES[one.state][1], one.name_pattern));
    total.textContent = some(fitting, known, 'token');
    list.show(fitting.sort((a, b) => rank(a) - rank(b) || b.created_unix_ms - a.created_unix_ms));
  }
  const end = asking(store, notes, async (signal) => {
    known = await all(`${store.base()}/join-tokens`, signal);
    show();
  });
  const about = h('p', { class: 'soft' }, 'A node needs a join token only the first time it joins. After that, the server recognizes it by its key.');
  const rows = h('section', { class: 'card', 'aria-label': 'Join tokens' }, h('header', {}, found.element, total), list.element);
  return { title: 'Tokens', element: [withActions(head('Tokens', about), action(store, 'Create token', () => createToken(store), { main: true })), notes, rows], show, end };
}

function revoking(store, one) {
  if (one.state === 'revoked' && !store.isCut('nodes') && joinedBy(store, one).length === 0) return null;
  return action(store, one.state === 'revoked' ? 'Remove nodes' : 'Revoke', () => revokeToken(store, one), { about: tokenName(one), key: one.id });
}
