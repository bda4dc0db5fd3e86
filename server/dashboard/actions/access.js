// @ts-check
// Changes to a cluster's access rules, issuers and lock-outs.

import { change, seg } from '../api.js';
import { confirm as untypedConfirm, field, flag } from '../dialog.js';
import { isolated, plural } from '../dom.js';
import { names } from '../parts.js';

/** @typedef {Omit<import('../store.js').Store, 'cluster'> & { cluster: { name: string, foreign: boolean } }} Store */
/** @typedef {Record<string, string>} Fields The values of a dialog. */
/** @typedef {{ rules: object[], tests?: object[] }} Rules */
/** @typedef {{ name: string, issuer: string, audience: string, keys: { algorithm: string }[], jwks_url?: string, jwks_error?: string }} Issuer */
/** @typedef {{ owner: string, since_unix_ms: number }} Lockout */

/** @type {(store: Store, dialog: any) => void} */
const confirm = untypedConfirm;

/** Browsers resolve the segments `.` and `..`, so a request for such a name would go to another path. */
const SEGMENT = String.raw`(?!\s*\.{0,2}\s*$).*`;
/** @type {(name: string) => boolean} */
export const isSegment = (name) => new RegExp(`^${SEGMENT}`).test(name);

/**
 * `isStale`: somebody else has changed the rules since the edit began.
 * @type {(store: Store, checked: Rules, isStale: boolean, saved: (rules: Rules) => void) => void}
 */
export function saveRules(store, checked, isStale, saved) {
  confirm(store, {
    title: 'Save the access rules',
    effects: () => [
      isStale && 'The rules on the server have changed since you began to edit. That change will be lost.',
      `The cluster ${store.cluster.name} will have ${plural(checked.rules.length, 'rule')}. Whatever no rule allows is denied, and such connections end at once.`,
    ],
    command: () => ['rules', 'set', 'rules.json'],
    verb: 'Save',
    danger: isStale,
    async run() {
      saved(await change('PUT', `${store.base()}/rules`, checked));
      return 'The rules are saved.';
    },
  });
}

/** @type {(store: Store) => void} */
export function removeRules(store) {
  confirm(store, {
    title: 'Remove the access rules',
    effects: () => ['Every node may then see and reach every other, also those of other users.'],
    command: () => ['rules', 'remove'],
    verb: 'Remove',
    danger: true,
    async run() {
      await change('DELETE', `${store.base()}/rules`);
      return 'The rules are removed.';
    },
  });
}

/** @type {(store: Store, known: Issuer[]) => void} */
export function addIssuer(store, known) {
  /** @type {(keys: string) => boolean} */
  const isUrl = (keys) => /^https?:/.test(keys);
  // A private key must not leave the browser. In a JWK it is the member `d`.
  /** @type {(event: { target: HTMLTextAreaElement }) => void} */
  const oninput = ({ target }) => target.setCustomValidity(/PRIVATE KEY|"d"\s*:/.test(target.value) ? 'This is a private key. Give only the public one.' : '');
  confirm(store, {
    title: 'Add an issuer',
    fields: [
      field('name', 'Name', { required: true, maxlength: 63, pattern: SEGMENT }),
      field('keys', 'Public keys', { required: true, rows: 4, oninput, help: 'In PEM, or the URL of a JWK Set.' }),
      field('issuer', 'Claim iss', { maxlength: 255, placeholder: 'the name' }),
      field('audience', 'Claim aud', { maxlength: 255, placeholder: `meetpoint:${store.cluster.name}` }),
    ],
    effects: (/** @type {Fields} */ { name }) => [
      `Whoever has the private key can admit nodes to the cluster ${store.cluster.name}, with any owner and tags.`,
      known.some((one) => one.name === name) && `This replaces the issuer ${name}.`,
    ],
    command: (/** @type {Fields} */ { name, keys, issuer, audience }) => ['issuers', 'add', name || 'NAME', isUrl(keys) ? flag('jwks-url', keys) : flag('key', 'public.pem'), flag('issuer', issuer), flag('audience', audience)],
    verb: 'Add',
    async run(/** @type {Fields} */ { name, keys, issuer, audience }) {
      await change('PUT', `${store.base()}/issuers/${seg(name)}`, { [isUrl(keys) ? 'jwks_url' : 'public_key']: keys, issuer: issuer || undefined, audience: audience || undefined });
      return `The issuer ${name} is added.`;
    },
  });
}

/** @type {(store: Store, issuer: Issuer) => void} */
export function removeIssuer(store, { name }) {
  confirm(store, {
    title: `Remove the issuer ${name}`,
    effects: () => ['Its passes are refused, and the nodes that have joined with them are disconnected.'],
    command: () => ['issuers', 'remove', name],
    verb: 'Remove',
    danger: true,
    async run() {
      await change('DELETE', `${store.base()}/issuers/${seg(name)}`);
      return `The issuer ${name} is removed.`;
    },
  });
}

/** @type {(store: Store) => void} */
export function lockUser(store) {
  confirm(store, {
    title: 'Lock out a user',
    fields: [field('user', 'User', { required: true, maxlength: 255, pattern: SEGMENT, help: 'The owner of nodes, which is the claim sub of passes.' })],
    effects: (/** @type {Fields} */ { user }) => [
      'The user’s nodes are disconnected and can’t join, and the user’s relay credentials end.',
      user && !store.isCut('nodes') && `Connected now: ${names(store.present().filter((node) => node.owner === user)) || 'none'}.`,
    ],
    command: (/** @type {Fields} */ { user }) => ['users', 'lock', user || 'USER'],
    verb: 'Lock out',
    danger: true,
    async run(/** @type {Fields} */ { user }) {
      await change('PUT', `${store.base()}/lockouts/${seg(user)}`);
      return `${isolated(user)} is locked out.`;
    },
  });
}

/** @type {(store: Store, lockout: Lockout) => void} */
export function unlockUser(store, { owner }) {
  confirm(store, {
    title: `Unlock ${isolated(owner)}`,
    effects: () => ['The user’s nodes can join again.'],
    command: () => ['users', 'unlock', owner],
    verb: 'Unlock',
    async run() {
      await change('DELETE', `${store.base()}/lockouts/${seg(owner)}`);
      return `${isolated(owner)} may join again.`;
    },
  });
}
