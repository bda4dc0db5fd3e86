// Changes to join tokens: creating and revoking them.

import { change, seg } from '../api.js';
import { confirm, copyable, field, flag } from '../dialog.js';
import { h, isolated, plural, span } from '../dom.js';
import { names } from '../parts.js';

const DAY_S = 86_400;
const LIFETIMES = [[DAY_S, '1 day'], [7 * DAY_S, '7 days'], [30 * DAY_S, '30 days'], [365 * DAY_S, '1 year'], ['', 'Never']];

export const tokenName = (one) => one.label || one.id;
export const tokenPath = (store, one) => `${store.base()}/join-tokens/${seg(one.id)}`;

export function createToken(store) {
  confirm(store, {
    title: 'Create join token',
    fields: [
      field('label', 'Label', { maxlength: 100, help: 'Helps you identify the token later.' }),
      h('div', { class: 'pair' }, field('lifetime', 'Expires in', { choices: LIFETIMES }), field('uses', 'Maximum uses', { type: 'number', min: 1, max: 1_000_000, value: 1, placeholder: 'Unlimited' })),
      h('div', { class: 'pair' }, field('pattern', 'Name pattern', { maxlength: 63, placeholder: '*' }), field('scope', 'Scope', { choices: [['node', 'Node'], ['seed', 'Seed']] })),
      field('approval', 'Require approval for each machine', { type: 'checkbox' }),
    ],
    effects: ({ lifetime, uses, pattern, scope, approval }) => [
      `Anyone with this token can add ${uses ? plural(Number(uses), scope) : `any number of ${scope}s`}${pattern && ` matching ${pattern}`} to cluster “${store.cluster.name}”. The token ${lifetime ? `expires in ${span(Number(lifetime))}` : 'is valid until you revoke it'}.`,
      approval && 'Machines that use this token cannot join until you approve them on the Nodes page.',
      'The token will be shown only once.',
    ],
    command: ({ label, lifetime, uses, pattern, scope, approval }) => [
      'tokens', 'create', flag('label', label), flag('scope', scope !== 'node' && scope), flag('name-pattern', pattern), flag('expires-in', lifetime),
      flag('max-uses', Number(uses)), approval ? '--approval' : [],
    ],
    verb: 'Create',
    async run({ label, lifetime, uses, pattern, scope, approval }) {
      const body = { label, scope, approval: Boolean(approval), name_pattern: pattern || undefined, expires_in_s: Number(lifetime) || undefined, max_uses: Number(uses) || undefined };
      const { secret } = await change('POST', `${store.base()}/join-tokens`, body);
      return { title: 'Join token created', element: [h('p', {}, 'Copy this token now. The server does not store it, so you will not be able to see it again.'), copyable('Join token', secret, 'secret')] };
    },
  });
}

/** A token that is revoked already can still have its nodes removed. */
export function revokeToken(store, one) {
  const isRevoked = one.state === 'revoked';
  const members = store.isCut('nodes') ? 'all nodes that joined with this token' : names(joinedBy(store, one));
  const hasNodes = (values) => isRevoked || Boolean(values.nodes);
  confirm(store, {
    title: `${isRevoked ? 'Remove nodes that used' : 'Revoke'} join token “${isolated(tokenName(one))}”`,
    fields: isRevoked || !members ? [] : [field('nodes', 'Also remove the nodes that joined with this token', { type: 'checkbox' })],
    effects: (values) => [
      !isRevoked && 'New nodes will no longer be able to join with this token. This cannot be undone.',
      members && [hasNodes(values) ? 'The following nodes will be disconnected, and cannot rejoin until you unblock them: ' : 'The following nodes will stay in the cluster and can still reconnect: ', members, '.'],
    ],
    command: (values) => ['tokens', 'revoke', one.id, hasNodes(values) ? '--with-nodes' : []],
    verb: isRevoked ? 'Remove nodes' : 'Revoke',
    danger: true,
    async run(values) {
      const answer = await change('DELETE', tokenPath(store, one) + (hasNodes(values) ? '/nodes' : ''));
      return `Join token revoked${answer ? ` and ${plural(answer.removed, 'node')} removed` : ''}.`;
    },
  });
}

export const joinedBy = (store, one) => [...store.nodes.values()].filter((node) => node.join_token === one.id);
