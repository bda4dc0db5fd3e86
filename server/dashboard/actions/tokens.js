// Changes to join tokens: creating and revoking them.

import { change, seg } from '../api.js';
import { confirm, copyable, field, flag } from '../dialog.js';
import { h, isolated, plural, span } from '../dom.js';
import { names } from '../parts.js';

const DAY_S = 86_400;
const LIFETIMES = [[DAY_S, '1 day'], [7 * DAY_S, '7 days'], [30 * DAY_S, '30 days'], [365 * DAY_S, '1 year'], ['', 'does not expire']];

export const tokenName = (one) => one.label || one.id;
export const tokenPath = (store, one) => `${store.base()}/join-tokens/${seg(one.id)}`;

export function createToken(store) {
  confirm(store, {
    title: 'Create a join token',
    fields: [
      field('label', 'Label', { maxlength: 100, help: 'Shown in the list of tokens.' }),
      h('div', { class: 'pair' }, field('lifetime', 'Expires in', { choices: LIFETIMES }), field('uses', 'Max. uses', { type: 'number', min: 1, max: 1_000_000, value: 1, placeholder: 'unlimited' })),
      h('div', { class: 'pair' }, field('pattern', 'Name pattern', { maxlength: 63, placeholder: '*' }), field('scope', 'Scope', { choices: [['node', 'node'], ['seed', 'seed']] })),
      field('approval', 'Each machine needs my approval', { type: 'checkbox' }),
    ],
    effects: ({ lifetime, uses, pattern, scope, approval }) => [
      `Whoever has the token can join ${uses ? plural(Number(uses), scope) : `any number of ${scope}s`}${pattern && ` named ${pattern}`} to the cluster ${store.cluster.name}, ${lifetime ? `within ${span(Number(lifetime))}` : 'until you revoke it'}.`,
      approval && 'A machine with it waits until you approve it, on the page Nodes.',
      'The server can show it only once.',
    ],
    command: ({ label, lifetime, uses, pattern, scope, approval }) => [
      'tokens', 'create', flag('label', label), flag('scope', scope !== 'node' && scope), flag('name-pattern', pattern), flag('expires-in', lifetime),
      flag('max-uses', Number(uses)), approval ? '--approval' : [],
    ],
    verb: 'Create',
    async run({ label, lifetime, uses, pattern, scope, approval }) {
      const body = { label, scope, approval: Boolean(approval), name_pattern: pattern || undefined, expires_in_s: Number(lifetime) || undefined, max_uses: Number(uses) || undefined };
      const { secret } = await change('POST', `${store.base()}/join-tokens`, body);
      return { title: 'The join token is created', element: [h('p', {}, 'Copy it now: the server does not store it, and can’t show it again.'), copyable('Join token', secret, 'secret')] };
    },
  });
}

/** A token that is revoked already can still have its nodes removed. */
export function revokeToken(store, one) {
  const isRevoked = one.state === 'revoked';
  const members = store.isCut('nodes') ? 'all that have joined with it' : names(joinedBy(store, one));
  const hasNodes = (values) => isRevoked || Boolean(values.nodes);
  confirm(store, {
    title: `${isRevoked ? 'Remove the nodes of' : 'Revoke'} the join token ${isolated(tokenName(one))}`,
    fields: isRevoked || !members ? [] : [field('nodes', 'Also remove the nodes that have joined with it', { type: 'checkbox' })],
    effects: (values) => [
      !isRevoked && 'No new node can join with it. This can’t be undone.',
      members && [hasNodes(values) ? 'These nodes are disconnected, and can’t come back until you lift their removal: ' : 'These nodes remain members, and can come back: ', members, '.'],
    ],
    command: (values) => ['tokens', 'revoke', one.id, hasNodes(values) ? '--with-nodes' : []],
    verb: isRevoked ? 'Remove nodes' : 'Revoke',
    danger: true,
    async run(values) {
      const answer = await change('DELETE', tokenPath(store, one) + (hasNodes(values) ? '/nodes' : ''));
      return `The join token is revoked${answer ? `, and ${plural(answer.removed, 'node is', 'nodes are')} removed` : ''}.`;
    },
  });
}

export const joinedBy = (store, one) => [...store.nodes.values()].filter((node) => node.join_token === one.id);
