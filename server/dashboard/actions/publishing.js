// Changes to publishing: who may publish, and the release of an address.

import { all, change, seg } from '../api.js';
import { confirm, field, flag, listed, notify } from '../dialog.js';
import { h, isolated, sentence } from '../dom.js';

const TOKEN = 'token:';

const publisherPath = (store, publisher) => `${store.base()}/publishers/${seg(publisher)}`;
/** A publisher in words: a machine, or those of a join token. */
export const publisherName = ({ publisher, name }) => (publisher.startsWith(TOKEN) ? `machines using token “${isolated(name || publisher.slice(TOKEN.length))}”` : isolated(name ?? publisher));

/** Asks whom to allow, of the machines and join tokens that are not in `allowed`. */
export async function allowAnother(store, allowed) {
  const tokens = await all(`${store.base()}/join-tokens`).catch((error) => notify(`Failed to load join tokens: ${error.message}. No changes were made.`));
  if (!tokens) return;
  const machines = [...store.nodes.values()].filter((node) => !node.ephemeral).map(({ id, name }) => ({ publisher: id, name }));
  const ofTokens = tokens.filter((one) => one.scope === 'node' && one.kind !== 'invitation' && one.state !== 'revoked').map(({ id, label }) => ({ publisher: TOKEN + id, name: label }));
  const choices = [machines, ofTokens].flatMap((some) => some.sort((a, b) => a.name.localeCompare(b.name))).filter((one) => !allowed.some(({ publisher }) => publisher === one.publisher));
  const who = field('publisher', 'Publisher', { required: true, choices: [['', 'Select a machine or token…'], ...choices.map((one) => [one.publisher, publisherName(one)])] });
  allow(store, 'Allow publishing', [who], { addresses: [] }, ({ publisher }) => choices.find((one) => one.publisher === publisher));
}

export function changePublisher(store, one) {
  allow(store, `Edit publishing permission for ${publisherName(one)}`, [], one, () => one);
}

function allow(store, title, first, now, chosen) {
  const limit = (name, label, value) => field(name, label, { type: 'number', min: 1, value, placeholder: 'Default' });
  confirm(store, {
    title,
    fields: [
      first, field('addresses', 'Allowed addresses', { value: now.addresses.join(' '), placeholder: 'Any available address', help: 'Subdomains, domain names or ports, separated by spaces. For example: photos www.example.com 2222' }),
      h('div', { class: 'pair' }, limit('most', 'Address limit', now.max_addresses), limit('connections', 'Connection limit', now.max_connections)),
    ].flat(),
    effects: (values) => [
      ['This allows ', h('b', {}, chosen(values) ? publisherName(chosen(values)) : 'the selected publisher'), ' to publish services on ',
        values.addresses ? `${listed(values.addresses).join(', ')}, as well as on the default subdomain (OFFER-MACHINE).` : 'any available subdomain of the server’s public domain, or on any available public port.'],
      sentence('Published services are exposed to the public internet. Each machine chooses what to publish by running `meetpoint up --publish`.'),
    ],
    command: (values) => [
      'publish', 'allow', chosen(values) ? argument(chosen(values)) : 'MACHINE', ...listed(values.addresses).map((address) => flag('address', address)),
      flag('max-addresses', Number(values.most)), flag('max-connections', Number(values.connections)),
    ],
    verb: first.length ? 'Allow' : 'Save',
    async run(values) {
      const body = { addresses: listed(values.addresses), max_addresses: Number(values.most) || undefined, max_connections: Number(values.connections) || undefined };
      await change('PUT', publisherPath(store, chosen(values).publisher), body);
      return `Saved the publishing permission for ${publisherName(chosen(values))}.`;
    },
  });
}

export function denyPublisher(store, one) {
  confirm(store, {
    title: `Revoke publishing permission for ${publisherName(one)}`,
    effects: () => ['All addresses published under this permission will be removed immediately, and their visitors will be disconnected.'],
    command: () => ['publish', 'deny', argument(one)],
    verb: 'Revoke',
    danger: true,
    async run() {
      await change('DELETE', publisherPath(store, one.publisher));
      return `Revoked the publishing permission for ${publisherName(one)}.`;
    },
  });
}

export function release(store, { address, name }) {
  confirm(store, {
    title: `Release ${address}`,
    effects: () => [['This address will no longer be reserved for ', h('b', {}, name), ', which is offline.'], 'Any other machine with publishing permission will be able to claim the address and receive its traffic.'],
    command: () => ['publish', 'release', address],
    verb: 'Release',
    danger: true,
    async run() {
      await change('DELETE', `${store.base()}/publications/${seg(address)}`);
      return `Released ${address}.`;
    },
  });
}

/** A publisher as commands take it. */
const argument = ({ publisher, name }) => (publisher.startsWith(TOKEN) ? publisher : name ?? publisher);
