// Changes to nodes: approving, denying, renaming and replacing one, removing it, locking out a lost machine, and lifting a removal.

import { all, change, seg, unlessGone } from '../api.js';
import { confirm, field, flag, notify } from '../dialog.js';
import { h, isolated, sentence } from '../dom.js';
import { names, parseTags, tagsText } from '../parts.js';
import { tokenName, tokenPath } from './tokens.js';

const removeNode = (store, { id }) => change('DELETE', `${store.base()}/nodes/${seg(id)}`);
const REMOVAL = 'will be disconnected from the server and from all of its peers. It cannot rejoin with the same key until you unblock it.';

/** The changes that apply to a node, each with the words of its button. */
export function changesOf(node) {
  const ofMachines = node?.ephemeral ? [] : [['Rename', rename], ['Replace', replace], ['Edit owner and tags', setAttributes]];
  return [...ofMachines, ['Remove', remove], ['Lock out', lockOut]];
}

/** Who asks. The machine chooses its name, so only its id shows that it is the expected one. */
const applicant = (one) => [h('b', {}, one.name), ' is requesting to join from ', h('code', {}, one.source), ' using join token ', h('b', {}, one.token_label || one.join_token), '.'];

export function approve(store, one) {
  confirm(store, {
    title: `Approve ${isolated(one.name)}`,
    effects: () => [
      applicant(one), ['Before you approve it, check that the machine displays the ID ', h('code', {}, one.id.slice(0, 8)), '.'],
      `The machine will join cluster “${store.cluster.name}”${one.login ? ' and receive its own join token' : ''}.`,
    ],
    command: () => ['nodes', 'approve', one.id],
    verb: 'Approve',
    async run() {
      await change('POST', `${store.base()}/pending/${seg(one.id)}/approve`);
      return `Approved ${isolated(one.name)}.`;
    },
  });
}

export function deny(store, one) {
  confirm(store, {
    title: `Deny ${isolated(one.name)}`,
    effects: () => [applicant(one), 'The machine cannot join with this key until you unblock it. The join token will remain valid.'],
    command: () => ['nodes', 'deny', one.id],
    verb: 'Deny',
    danger: true,
    async run() {
      await change('POST', `${store.base()}/pending/${seg(one.id)}/deny`);
      return `Denied the request from ${isolated(one.name)}.`;
    },
  });
}

function setAttributes(store, node) {
  confirm(store, {
    title: `Edit owner and tags for ${isolated(node.name)}`,
    fields: [field('owner', 'Owner', { maxlength: 255, value: node.owner }), field('tags', 'Tags', { value: tagsText(node.tags), help: 'Separate multiple tags with commas.' })],
    effects: () => ['The change takes effect immediately. Connections that the access rules no longer allow will be closed.'],
    command: ({ owner, tags }) => ['nodes', 'set', node.name, '--clear', flag('owner', owner), parseTags(tags).flatMap((tag) => flag('tag', tagsText([tag])))],
    verb: 'Save',
    async run({ owner, tags }) {
      await change('PUT', `${store.base()}/nodes/${seg(node.id)}/attributes`, { owner: owner || undefined, tags: parseTags(tags) });
      return `Updated the owner and tags of ${isolated(node.name)}.`;
    },
  });
}

function rename(store, { id, name: former }) {
  confirm(store, {
    title: `Rename ${isolated(former)}`,
    fields: [field('name', 'New name', { required: true, maxlength: 63, value: former })],
    effects: () => [
      'The new name takes effect immediately, or when the node is next online. Existing connections are not interrupted.',
      sentence(`Update any --allow lists and SSH settings that refer to ${isolated(former)}. Otherwise, they will apply to the next node that uses this name. References by ID or tag are not affected.`),
    ],
    command: ({ name }) => ['nodes', 'rename', former, name || 'NAME'],
    verb: 'Rename',
    async run({ name }) {
      const renamed = await change('PATCH', `${store.base()}/nodes/${seg(id)}`, { name });
      return `Renamed ${isolated(former)} to ${isolated(renamed.name)}.`;
    },
  });
}

function replace(store, node) {
  confirm(store, {
    title: `Replace ${isolated(node.name)}`,
    effects: () => [
      ['Before you continue, invite the new machine and log in on it with the name ', h('b', {}, node.name), '.'],
      'The old machine will be locked out, and the new machine will take over its name and publishing permission.',
    ],
    command: () => ['nodes', 'replace', node.name],
    verb: 'Replace',
    danger: true,
    async run() {
      await change('POST', `${store.base()}/nodes/${seg(node.id)}/replace`);
      location.hash = '#/nodes';
      return `Replaced ${isolated(node.name)}.`;
    },
  });
}

function remove(store, node) {
  confirm(store, {
    title: `Remove ${isolated(node.name)}`,
    effects: () => [[h('b', {}, node.name), ` ${REMOVAL}`], 'Its join token will not be revoked, so the machine can rejoin with a new key while the token is valid. If the machine is lost or stolen, use “Lock out” instead.'],
    command: () => ['revocations', 'add', node.id],
    verb: 'Remove',
    danger: true,
    async run() {
      await removeNode(store, node);
      location.hash = '#/nodes';
      return `Removed ${isolated(node.name)}.`;
    },
  });
}

/** What `meetpoint revocations add NAME` revokes and removes, and the machines that share those tokens and stay. */
async function lockOutPlan(store, node) {
  const tokens = await all(`${store.base()}/join-tokens`);
  // An invited machine's token has the machine's name.
  const its = tokens.filter((one) => (one.state !== 'revoked' || one.machine) && (one.id === node.join_token || one.label.toLowerCase() === node.name.toLowerCase()));
  const joined = async ({ id }) => (await all(`${store.base()}/nodes?search=${seg(id)}`)).filter((other) => other.id !== node.id && other.join_token === id);
  const sharing = (await Promise.all(its.map(joined))).flat();
  const goes = (other) => other.ephemeral || its.some((one) => one.machine && one.id === other.join_token);
  return { tokens: its, further: sharing.filter(goes), others: sharing.filter((other) => !goes(other)) };
}

async function lockOut(store, node) {
  const plan = await lockOutPlan(store, node).catch((error) => notify(`Failed to load join tokens: ${error.message}. No changes were made.`));
  if (!plan) return;
  const { tokens, further, others } = plan;
  confirm(store, {
    title: `Lock out ${isolated(node.name)}`,
    effects: () => [
      [h('b', {}, node.name), ` ${REMOVAL}`],
      ...tokens.map((one) => ['The join token “', h('b', {}, tokenName(one)), '” will be revoked, so no new nodes can join with it.']),
      tokens.length === 0 && 'This node has no join token to revoke. If it has a cluster secret, rotate that secret.',
      further.length > 0 && ['The machine’s other nodes, and any ephemeral nodes that joined with the same token, will also be removed: ', names(further), '.'],
      others.length > 0 && ['Other machines that joined with the same token will stay in the cluster, but you should invite them again: ', names(others), '.'],
    ],
    command: () => ['revocations', 'add', node.name],
    verb: 'Lock out',
    danger: true,
    async run() {
      // The tokens are revoked first, so that no node joins with them meanwhile.
      for (const one of tokens) await change('DELETE', `${tokenPath(store, one)}${one.machine ? '/nodes' : ''}`);
      // A node may have left or gone with its token, and an earlier attempt may have got halfway.
      for (const one of [node, ...further]) await removeNode(store, one).catch(unlessGone);
      location.hash = '#/nodes';
      return `Locked out ${isolated(node.name)}.`;
    },
  });
}

export function lift(store, removed) {
  confirm(store, {
    title: `Unblock ${isolated(removed.name)}`,
    effects: () => [[h('b', {}, removed.name), ' will be allowed to join again. Like any new node, it will need an invitation, a valid join token or a cluster secret.']],
    command: () => ['revocations', 'lift', removed.id],
    verb: 'Unblock',
    async run() {
      await change('DELETE', `${store.base()}/revocations/${seg(removed.id)}`);
      return `Unblocked ${isolated(removed.name)}.`;
    },
  });
}
