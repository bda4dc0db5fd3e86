// Changes to nodes: approving, denying, renaming and replacing one, removing it, locking out a lost machine, and lifting a removal.

import { all, change, seg, unlessGone } from '../api.js';
import { confirm, field, flag, listed, notify } from '../dialog.js';
import { h, isolated, sentence } from '../dom.js';
import { names } from '../parts.js';
import { tokenName, tokenPath } from './tokens.js';

const removeNode = (store, { id }) => change('DELETE', `${store.base()}/nodes/${seg(id)}`);
const REMOVAL = 'is disconnected, and its peers close their connections to it. Its key is refused until you lift the removal.';

/** The changes that apply to a node, each with the words of its button. */
export function changesOf(node) {
  const ofMachines = node?.ephemeral ? [] : [['Rename', rename], ['Replace', replace], ['Owner and tags', setAttributes]];
  return [...ofMachines, ['Remove', remove], ['Lock out', lockOut]];
}

/** Who asks. The machine chooses its name, so only its id shows that it is the expected one. */
const applicant = (one) => [h('b', {}, one.name), ' asks from ', h('code', {}, one.source), ', with the join token ', h('b', {}, one.token_label || one.join_token), '.'];

export function approve(store, one) {
  confirm(store, {
    title: `Approve ${isolated(one.name)}`,
    effects: () => [
      applicant(one), ['Check that the machine shows the id ', h('code', {}, one.id.slice(0, 8)), '.'],
      `It becomes a member of the cluster ${store.cluster.name}${one.login ? ', and gets a join token of its own' : ''}.`,
    ],
    command: () => ['nodes', 'approve', one.id],
    verb: 'Approve',
    async run() {
      await change('POST', `${store.base()}/pending/${seg(one.id)}/approve`);
      return `${isolated(one.name)} is approved.`;
    },
  });
}

export function deny(store, one) {
  confirm(store, {
    title: `Deny ${isolated(one.name)}`,
    effects: () => [applicant(one), 'Its key is refused until you lift the removal. The join token stays valid.'],
    command: () => ['nodes', 'deny', one.id],
    verb: 'Deny',
    danger: true,
    async run() {
      await change('POST', `${store.base()}/pending/${seg(one.id)}/deny`);
      return `${isolated(one.name)} is denied.`;
    },
  });
}

function setAttributes(store, node) {
  confirm(store, {
    title: `Owner and tags of ${isolated(node.name)}`,
    fields: [field('owner', 'Owner', { maxlength: 255, value: node.owner }), field('tags', 'Tags', { value: node.tags?.join(', '), help: 'Separated by commas.' })],
    effects: () => ['The access rules apply to them at once. Connections that the rules then forbid end.'],
    command: ({ owner, tags }) => ['nodes', 'set', node.name, '--clear', flag('owner', owner), flag('tag', listed(tags).join())],
    verb: 'Set',
    async run({ owner, tags }) {
      await change('PUT', `${store.base()}/nodes/${seg(node.id)}/attributes`, { owner: owner || undefined, tags: listed(tags) });
      return `The owner and tags of ${isolated(node.name)} are set.`;
    },
  });
}

function rename(store, { id, name: former }) {
  confirm(store, {
    title: `Rename ${isolated(former)}`,
    fields: [field('name', 'New name', { required: true, maxlength: 63, value: former })],
    effects: () => [
      'The node takes the name at once, or when it comes back. Its connections go on.',
      sentence(`Lists of --allow and ssh settings that name ${isolated(former)} have to be changed: they would mean whoever is called ${isolated(former)} next. Ids and tags go on working.`),
    ],
    command: ({ name }) => ['nodes', 'rename', former, name || 'NAME'],
    verb: 'Rename',
    async run({ name }) {
      const renamed = await change('PATCH', `${store.base()}/nodes/${seg(id)}`, { name });
      return `${isolated(former)} is now ${isolated(renamed.name)}.`;
    },
  });
}

function replace(store, node) {
  confirm(store, {
    title: `Replace ${isolated(node.name)}`,
    effects: () => [
      ['Invite the new machine first, and log it in under the name ', h('b', {}, node.name), '.'],
      'The old machine is locked out. The new one gets its name and its grant to publish.',
    ],
    command: () => ['nodes', 'replace', node.name],
    verb: 'Replace',
    danger: true,
    async run() {
      await change('POST', `${store.base()}/nodes/${seg(node.id)}/replace`);
      location.hash = '#/nodes';
      return `${isolated(node.name)} is replaced.`;
    },
  });
}

function remove(store, node) {
  confirm(store, {
    title: `Remove ${isolated(node.name)}`,
    effects: () => [[h('b', {}, node.name), ` ${REMOVAL}`], 'Its join token is not revoked. While that is valid, the machine can join with a new key: lock out a machine that is lost.'],
    command: () => ['revocations', 'add', node.id],
    verb: 'Remove',
    danger: true,
    async run() {
      await removeNode(store, node);
      location.hash = '#/nodes';
      return `${isolated(node.name)} is removed.`;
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
  const plan = await lockOutPlan(store, node).catch((error) => notify(`Nothing was changed: ${error.message}.`));
  if (!plan) return;
  const { tokens, further, others } = plan;
  confirm(store, {
    title: `Lock out ${isolated(node.name)}`,
    effects: () => [
      [h('b', {}, node.name), ` ${REMOVAL}`],
      ...tokens.map((one) => ['The join token ', h('b', {}, tokenName(one)), ' is revoked, and admits nobody any more.']),
      tokens.length === 0 && 'It came by no join token that still holds. If it knows a cluster secret, replace that.',
      further.length > 0 && ['Its other keys, and temporary nodes that came by the same token, are removed too: ', names(further), '.'],
      others.length > 0 && ['These came by the same token. They stay, but invite them anew: ', names(others), '.'],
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
      return `${isolated(node.name)} is locked out.`;
    },
  });
}

export function lift(store, removed) {
  confirm(store, {
    title: `Lift the removal of ${isolated(removed.name)}`,
    effects: () => [[h('b', {}, removed.name), ' may join again. Like a new node, it needs an invitation, a valid join token or a cluster secret.']],
    command: () => ['revocations', 'lift', removed.id],
    verb: 'Lift',
    async run() {
      await change('DELETE', `${store.base()}/revocations/${seg(removed.id)}`);
      return `${isolated(removed.name)} can join again.`;
    },
  });
}
