// Changes to seeds: adding, approving, changing, draining and deleting them.

import { change, seg } from '../api.js';
import { confirm, field, flag } from '../dialog.js';
import { h, sentence } from '../dom.js';

const seedPath = (store, name) => `${store.base()}/seeds/${seg(name)}`;
const counts = (seed) => seed.public && seed.approved;
/** The host and the port of a seed. An IPv6 address is in brackets. */
export const seedAddress = ({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`;
const mayBecomePublic = ({ cluster }) => cluster.type === 'DYNAMIC' && cluster.effective === 'PRIVATE';
const RELAYS = 'The server will relay between nodes that cannot connect directly, and will admit nodes without UDP. This needs no additional ports.';
const placementFields = ({ region, capacity }) => h('div', { class: 'pair' }, field('region', 'Region', { maxlength: 63, value: region }),
  field('capacity', 'Allocation limit', { type: 'number', min: 1, value: capacity, placeholder: 'Set by the seed' }));

export function addSeed(store) {
  const typed = ({ name, host, port, region, capacity, relay }) => ({ name, host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port), region: region || undefined, capacity: Number(capacity) || undefined, relay: Boolean(relay) || undefined });
  confirm(store, {
    title: 'Add seed',
    fields: [
      // A name of dots alone would be a step in the request's path.
      field('name', 'Name', { required: true, maxlength: 63, pattern: '.*[^.\\s].*' }),
      h('div', { class: 'pair' }, field('host', 'Host', { required: true, placeholder: 'rendezvous.example.org' }), field('port', 'Port', { type: 'number', required: true, min: 1, max: 65_535, value: 8080 })),
      placementFields({}),
      field('relay', 'Enable the relay', { type: 'checkbox', checked: mayBecomePublic(store), help: 'Choose this if the host is this server’s own public address.' }),
    ],
    effects({ name, relay }) {
      const known = store.seeds.find((seed) => seed.name.toLowerCase() === name.toLowerCase());
      return [
        known && ['This will replace the existing seed ', h('b', {}, known.name), ' at ', h('code', {}, seedAddress(known)), '.'],
        'The server will verify the seed and pin its key on first contact. The seed’s address will then be advertised to the nodes in this cluster.',
        mayBecomePublic(store) && 'If the seed has a public address, the cluster will become effectively PUBLIC.',
        relay && RELAYS,
      ];
    },
    command: (values) => ['seeds', 'put', `${values.name || 'NAME'}@${seedAddress(typed({ ...values, host: values.host || 'HOST' }))}`, flag('region', values.region), flag('capacity', Number(values.capacity)), values.relay ? ['--relay'] : []],
    verb: 'Add',
    ...requests('added', (query, values) => {
      const { name, ...body } = typed(values);
      return change('PUT', seedPath(store, name) + query, body);
    }),
  });
}

export function approveSeed(store, seed) {
  confirm(store, {
    title: `Approve seed ${seed.name}`,
    effects: () => [
      ['The server at ', h('code', {}, seedAddress(seed)), ' will become a seed for this cluster.'],
      seed.public && mayBecomePublic(store) && 'The cluster will become effectively PUBLIC.',
    ],
    command: () => ['seeds', 'approve', seed.name],
    verb: 'Approve',
    ...requests('approved', (query) => change('PATCH', seedPath(store, seed.name) + query, { approved: true })),
  });
}

export function changeSeed(store, seed) {
  const { name, host, port, network_type } = seed;
  confirm(store, {
    title: `Edit seed ${name}`,
    fields: [placementFields(seed)],
    effects: () => ['Application backends can request relays by region. Once a seed reaches its allocation limit, no new connections are assigned to it.'],
    command: ({ region, capacity }) => ['seeds', 'put', `${name}@${seedAddress(seed)}`, flag('network-type', network_type),
      flag('region', region || '-'), flag('capacity', capacity || '0')],
    verb: 'Save',
    ...requests('updated', (query, { region, capacity }) => change('PUT', seedPath(store, name) + query, { host, port, network_type, region, capacity: Number(capacity) })),
  });
}

/**
 * Enables the server's relay for the cluster's nodes, or disables it if this seed has enabled it.
 * @param {any} store
 * @param {{ name: string, host: string, port: number, network_type: string | null, relay: boolean }} seed
 */
export function toggleRelay(store, seed) {
  const { name, host, port, network_type } = seed;
  const relay = !seed.relay;
  const verb = relay ? 'Enable' : 'Disable';
  confirm(store, {
    title: `${verb} the relay of seed ${name}`,
    effects: () => [relay ? RELAYS : 'Unless the cluster has another relay, nodes without a direct path will be unable to connect, and nodes without UDP will be rejected.'],
    command: () => ['seeds', 'put', `${name}@${seedAddress(seed)}`, flag('network-type', network_type), relay ? '--relay' : '--relay=false'],
    verb,
    danger: !relay,
    ...requests('updated', (/** @type {string} */ query) => change('PUT', seedPath(store, name) + query, { host, port, network_type, relay })),
  });
}

export function drainSeed(store, { name }) {
  confirm(store, {
    title: `Drain seed ${name}`,
    effects: () => ['Nodes will move to other relays without interrupting their streams. No new connections or TURN clients will be assigned to this seed until you undrain it.'],
    command: () => ['seeds', 'drain', name],
    verb: 'Drain',
    run: () => change('PUT', `${seedPath(store, name)}/drain`).then(() => `Seed ${name} is draining.`),
  });
}

export function undrainSeed(store, { name }) {
  confirm(store, {
    title: `Undrain seed ${name}`,
    effects: () => ['The seed will start accepting new connections and TURN clients again.'],
    command: () => ['seeds', 'undrain', name],
    verb: 'Undrain',
    run: () => change('DELETE', `${seedPath(store, name)}/drain`).then(() => `Seed ${name} is no longer draining.`),
  });
}

export function deleteSeed(store, seed) {
  const isLastPublic = counts(seed) && store.seeds.filter(counts).length === 1;
  confirm(store, {
    title: `Delete seed ${seed.name}`,
    effects: () => [
      ['The server at ', h('code', {}, seedAddress(seed)), ' will no longer be a seed for this cluster.'],
      isLastPublic && store.cluster.type === 'DYNAMIC' && h('b', {}, 'This is the last public seed. The cluster will become effectively PRIVATE and reject nodes that connect from public addresses.'),
      seed.origin === 'flag' && sentence('This seed is configured with --seed. Unless you also remove it from the server’s configuration, it will be added again when the server restarts.'),
    ],
    command: () => ['seeds', 'delete', seed.name],
    verb: 'Delete',
    danger: true,
    ...requests('deleted', (query) => change('DELETE', seedPath(store, seed.name) + query)),
  });
}

/** A dialog's change and its dry run. `send` takes the request's query and the values of the fields. */
function requests(done, send) {
  return {
    preview: async (values) => (await send('?dry_run=true', values)).effect.summary.map((words) => sentence(words)),
    run: async (values) => outcome(await send('', values), done),
  };
}

/** A notice, or a view that stays open if the change affects the nodes. */
function outcome({ seed, warning, effect }, done) {
  const title = `Seed ${seed.name} ${done}`;
  if (effect.effective === effect.effective_before) return `${title}${warning ? `. Warning: ${warning}` : ''}.`;
  const sentences = [...effect.summary, warning && `Warning: ${warning}.`].filter(Boolean);
  return { title, element: h('ul', { id: 'effects' }, sentences.map((words) => h('li', {}, sentence(words)))) };
}
