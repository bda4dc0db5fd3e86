// Changes to publishing: who may publish, and the release of an address.

import { all, change, seg } from '../api.js';
import { confirm, field, flag, listed, notify } from '../dialog.js';
import { h, isolated, sentence } from '../dom.js';

const TOKEN = 'token:';

const publisherPath = (store, publisher) => `${store.base()}/publishers/${seg(publisher)}`;
/** A publisher in words: a machine, or those of a join token. */
export const publisherName = ({ publisher, name }) => (publisher.startsWith(TOKEN) ? `the machines of the token ${isolated(name || publisher.slice(TOKEN.length))}` : isolated(name ?? publisher));

/** Asks whom to allow, of the machines and join tokens that are not in `allowed`. */
export async function allowAnother(store, allowed) {
  const tokens = await all(`${store.base()}/join-tokens`).catch((error) => notify(`Nothing was changed: ${error.message}.`));
  if (!tokens) return;
  const machines = [...store.nodes.values()].filter((node) => !node.ephemeral).map(({ id, name }) => ({ publisher: id, name }));
  const ofTokens = tokens.filter((one) => one.scope === 'node' && one.kind !== 'invitation' && one.state !== 'revoked').map(({ id, label }) => ({ publisher: TOKEN + id, name: label }));
  const choices = [machines, ofTokens].flatMap((some) => some.sort((a, b) => a.name.localeCompare(b.name))).filter((one) => !allowed.some(({ publisher }) => publisher === one.publisher));
  const who = field('publisher', 'Who', { required: true, choices: [['', 'Choose…'], ...choices.map((one) => [one.publisher, publisherName(one)])] });
  allow(store, 'Allow publishing', [who], { addresses: [] }, ({ publisher }) => choices.find((one) => one.publisher === publisher));
}

export function changePublisher(store, one) {
  allow(store, `Change what ${publisherName(one)} may publish`, [], one, () => one);
}

function allow(store, title, first, now, chosen) {
  const limit = (name, label, value) => field(name, label, { type: 'number', min: 1, value, placeholder: 'default' });
  confirm(store, {
    title,
    fields: [
      first, field('addresses', 'Addresses', { value: now.addresses.join(' '), placeholder: 'any free one', help: 'Names and ports, such as: photos www.example.com 2222' }),
      h('div', { class: 'pair' }, limit('most', 'Max. addresses', now.max_addresses), limit('connections', 'Max. connections', now.max_connections)),
    ].flat(),
    effects: (values) => [
      [h('b', {}, chosen(values) ? publisherName(chosen(values)) : 'Whom you choose'), ' may publish offers at ',
        values.addresses ? `${listed(values.addresses).join(', ')}, and at OFFER-MACHINE below the domain.` : 'any free name directly below the domain, and at any free public port.'],
      sentence('Anybody on the internet can open what is published. The machine chooses that, by `meetpoint up --publish`.'),
    ],
    command: (values) => [
      'publish', 'allow', chosen(values) ? argument(chosen(values)) : 'MACHINE', ...listed(values.addresses).map((address) => flag('address', address)),
      flag('max-addresses', Number(values.most)), flag('max-connections', Number(values.connections)),
    ],
    verb: 'Allow',
    async run(values) {
      const body = { addresses: listed(values.addresses), max_addresses: Number(values.most) || undefined, max_connections: Number(values.connections) || undefined };
      await change('PUT', publisherPath(store, chosen(values).publisher), body);
      return `Publishing is allowed for ${publisherName(chosen(values))}.`;
    },
  });
}

export function denyPublisher(store, one) {
  confirm(store, {
    title: `Deny publishing for ${publisherName(one)}`,
    effects: () => ['The addresses that were published by this right are withdrawn at once, and their visitors are cut off.'],
    command: () => ['publish', 'deny', argument(one)],
    verb: 'Deny',
    danger: true,
    async run() {
      await change('DELETE', publisherPath(store, one.publisher));
      return `Publishing is denied for ${publisherName(one)}.`;
    },
  });
}

export function release(store, { address, name }) {
  confirm(store, {
    title: `Release ${address}`,
    effects: () => [['The address is no longer kept for ', h('b', {}, name), ', which is away.'], 'Another machine that may publish can take it, and gets its visitors.'],
    command: () => ['publish', 'release', address],
    verb: 'Release',
    danger: true,
    async run() {
      await change('DELETE', `${store.base()}/publications/${seg(address)}`);
      return `${address} is released.`;
    },
  });
}

/** A publisher as commands take it. */
const argument = ({ publisher, name }) => (publisher.startsWith(TOKEN) ? publisher : name ?? publisher);
