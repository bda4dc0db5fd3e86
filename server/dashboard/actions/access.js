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
 * @type {(store: Store, checked: { text: string, count: number }, isStale: boolean, saved: (rules: Rules) => void) => void}
 */
export function saveRules(store, checked, isStale, saved) {
  confirm(store, {
    title: 'Save access rules',
    effects: () => [
      isStale && 'The rules were changed on the server after you started editing. Saving will overwrite those changes.',
      `Cluster “${store.cluster.name}” will have ${plural(checked.count, 'rule')}. Anything that the rules do not allow will be denied, and existing connections that are no longer allowed will be closed immediately.`,
    ],
    command: () => ['rules', 'set', 'rules.json'],
    verb: 'Save',
    danger: isStale,
    async run() {
      saved(await change('PUT', `${store.base()}/rules`, checked.text));
      return 'Access rules saved.';
    },
  });
}

/** @type {(store: Store) => void} */
export function removeRules(store) {
  confirm(store, {
    title: 'Remove access rules',
    effects: () => ['All nodes will be able to see and connect to each other, including nodes that belong to different users.'],
    command: () => ['rules', 'remove'],
    verb: 'Remove',
    danger: true,
    async run() {
      await change('DELETE', `${store.base()}/rules`);
      return 'Access rules removed.';
    },
  });
}

/**
 * Returns the settings to save. An existing issuer keeps its owner prefix and claim mapping by
 * default.
 * @type {(fields: Fields, previous?: Record<string, any>) => Fields}
 */
function issuerSettings({ issuer, audience, prefix, claim }, previous = {}) {
  const isOidc = previous.oidc_url || previous.node_claim === 'nonce';
  const defaults = { owner_prefix: '', node_claim: 'node', owner_claim: 'sub', tags_claim: 'tags', rooms_claim: 'rooms', room_syntax: 'auto', name_claim: isOidc ? '' : 'name' };
  const kept = Object.entries(defaults).filter(([key, value]) => (previous[key] ?? value) !== value).map(([key]) => [key, previous[key]]);
  const entered = Object.entries({ issuer, audience, owner_prefix: prefix, node_claim: claim }).filter(([, value]) => value);

  return { ...Object.fromEntries([...kept, ...entered]), ...(prefix === '-' && { owner_prefix: '' }) };
}

/** @type {(store: Store, known: Issuer[]) => void} */
export function addIssuer(store, known) {
  /** @type {(fields: Fields) => Issuer | undefined} */
  const previous = ({ name }) => known.find((one) => one.name === name);
  /** @type {(fields: Fields) => { property: string, option: string[] }} */
  const source = ({ keys, oidc }) => {
    if (oidc) return { property: 'oidc_url', option: flag('oidc', keys || 'URL') };
    return /^https?:/.test(keys) ? { property: 'jwks_url', option: flag('jwks-url', keys) } : { property: 'public_key', option: flag('key', 'public.pem') };
  };
  // A private key must not leave the browser. In a JWK it is the member `d`.
  /** @type {(event: { target: HTMLTextAreaElement }) => void} */
  const oninput = ({ target }) => target.setCustomValidity(/PRIVATE KEY|"d"\s*:/.test(target.value) ? 'This is a private key. Enter the public key instead.' : '');
  confirm(store, {
    title: 'Add issuer',
    fields: [
      field('name', 'Name', { required: true, maxlength: 63, pattern: SEGMENT }),
      field('keys', 'Public keys', { required: true, rows: 4, oninput, help: 'Paste the keys in PEM format, or enter the URL of a JWKS or an OpenID Connect provider.' }),
      field('oidc', 'This is the URL of an OpenID Connect provider', { type: 'checkbox' }),
      field('prefix', 'Owner prefix', { help: 'Keeps this issuer’s users apart from users with the same ID at other issuers.' }),
      field('issuer', 'Issuer claim (iss)', { maxlength: 255, placeholder: 'Defaults to the name or the provider’s URL' }),
      field('audience', 'Audience claim (aud)', { maxlength: 255, placeholder: `meetpoint:${store.cluster.name}` }),
      field('claim', 'Node ID claim', { maxlength: 255, help: 'To accept ID tokens, enter “nonce” and use your client ID as the audience.' }),
    ],
    effects: (/** @type {Fields} */ { name }) => [
      `Anyone with the matching private key will be able to add nodes to cluster “${store.cluster.name}”, with any owner and tags.`,
      previous({ name }) && `This will replace the existing issuer “${name}”. Its owner prefix and claim mapping are kept unless you enter new values. To remove the prefix, enter “-”.`,
    ],
    command: (/** @type {Fields} */ fields) => [
      'issuers', 'add', fields.name || 'NAME', source(fields).option,
      ...Object.entries(issuerSettings(fields, previous(fields))).map(([key, value]) => flag(key.replace('_', '-'), value || '-')),
    ],
    verb: 'Add',
    async run(/** @type {Fields} */ fields) {
      const body = { [source(fields).property]: fields.keys, ...issuerSettings(fields, previous(fields)) };
      const added = await change('PUT', `${store.base()}/issuers/${seg(fields.name)}`, body);
      const warnings = [added.jwks_error, ...added.warnings].filter(Boolean);
      return [`Issuer ${fields.name} ${previous(fields) ? 'updated' : 'added'}.`, ...warnings].join(' Warning: ');
    },
  });
}

/** @type {(store: Store, issuer: Issuer) => void} */
export function removeIssuer(store, { name }) {
  confirm(store, {
    title: `Remove issuer ${name}`,
    effects: () => ['Passes (JWTs) signed by this issuer will be rejected, and nodes that joined with them will be disconnected.'],
    command: () => ['issuers', 'remove', name],
    verb: 'Remove',
    danger: true,
    async run() {
      await change('DELETE', `${store.base()}/issuers/${seg(name)}`);
      return `Issuer ${name} removed.`;
    },
  });
}

/** @type {(store: Store) => void} */
export function lockUser(store) {
  confirm(store, {
    title: 'Lock out user',
    fields: [field('user', 'User', { required: true, maxlength: 255, pattern: SEGMENT, help: 'The node owner as shown on the Nodes page, including the issuer’s owner prefix.' })],
    effects: (/** @type {Fields} */ { user }) => [
      'This user’s nodes will be disconnected and blocked from joining, and the user’s relay credentials will stop working.',
      user && !store.isCut('nodes') && `Nodes currently online: ${names(store.present().filter((node) => node.owner === user)) || 'none'}.`,
    ],
    command: (/** @type {Fields} */ { user }) => ['users', 'lock', user || 'USER'],
    verb: 'Lock out',
    danger: true,
    async run(/** @type {Fields} */ { user }) {
      await change('PUT', `${store.base()}/lockouts/${seg(user)}`);
      return `User ${isolated(user)} locked out.`;
    },
  });
}

/** @type {(store: Store, lockout: Lockout) => void} */
export function unlockUser(store, { owner }) {
  confirm(store, {
    title: `Unlock user ${isolated(owner)}`,
    effects: () => ['This user’s nodes will be able to join again.'],
    command: () => ['users', 'unlock', owner],
    verb: 'Unlock',
    async run() {
      await change('DELETE', `${store.base()}/lockouts/${seg(owner)}`);
      return `User ${isolated(owner)} unlocked.`;
    },
  });
}
