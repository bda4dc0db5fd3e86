// Changes to seeds: adding, approving, changing, draining and deleting them.

import { change, seg } from '../api.js';
import { confirm, field, flag } from '../dialog.js';
import { h, sentence } from '../dom.js';

const seedPath = (store, name) => `${store.base()}/seeds/${seg(name)}`;
const counts = (seed) => seed.public && seed.approved;
/** The host and the port of a seed. An IPv6 address is in brackets. */
export const seedAddress = ({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`;
const mayBecomePublic = ({ cluster }) => cluster.type === 'DYNAMIC' && cluster.effective === 'PRIVATE';
const placementFields = ({ region, capacity }) => h('div', { class: 'pair' }, field('region', 'Region', { maxlength: 63, value: region }),
  field('capacity', 'Max. allocations', { type: 'number', min: 1, value: capacity, placeholder: 'its own limit' }));

export function addSeed(store) {
  const typed = ({ name, host, port, region, capacity }) => ({ name, host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port), region: region || undefined, capacity: Number(capacity) || undefined });
  confirm(store, {
    title: 'Add a seed',
    fields: [
      // A name of dots alone would be a step in the request's path.
      field('name', 'Name', { required: true, maxlength: 63, pattern: '.*[^.\\s].*' }),
      h('div', { class: 'pair' }, field('host', 'Host', { required: true, placeholder: 'rendezvous.example.org' }), field('port', 'Port', { type: 'number', required: true, min: 1, max: 65_535, value: 8080 })),
      placementFields({}),
    ],
    effects({ name }) {
      const known = store.seeds.find((seed) => seed.name.toLowerCase() === name.toLowerCase());
      return [
        known && ['This replaces the seed ', h('b', {}, known.name), ' at ', h('code', {}, seedAddress(known)), '.'],
        'This server verifies the seed, and pins the key that it proves first. Nodes learn of it as a server of the cluster.',
        mayBecomePublic(store) && 'If its address is public, the cluster becomes effectively PUBLIC.',
      ];
    },
    command: (values) => ['seeds', 'put', `${values.name || 'NAME'}@${seedAddress(typed({ ...values, host: values.host || 'HOST' }))}`, flag('region', values.region), flag('capacity', Number(values.capacity))],
    verb: 'Add',
    ...requests('added', (query, values) => {
      const { name, ...body } = typed(values);
      return change('PUT', seedPath(store, name) + query, body);
    }),
  });
}

export function approveSeed(store, seed) {
  confirm(store, {
    title: `Approve the seed ${seed.name}`,
    effects: () => [
      ['The server at ', h('code', {}, seedAddress(seed)), ' counts as a seed of the cluster from now on.'],
      seed.public && mayBecomePublic(store) && 'The cluster becomes effectively PUBLIC.',
    ],
    command: () => ['seeds', 'approve', seed.name],
    verb: 'Approve',
    ...requests('approved', (query) => change('PATCH', seedPath(store, seed.name) + query, { approved: true })),
  });
}

export function changeSeed(store, seed) {
  const { name, host, port, network_type } = seed;
  confirm(store, {
    title: `Change the seed ${name}`,
    fields: [placementFields(seed)],
    effects: () => ['A backend can ask for relays by their region. A seed that is full gets no new pairs.'],
    command: ({ region, capacity }) => ['seeds', 'put', `${name}@${seedAddress(seed)}`, flag('network-type', network_type),
      flag('region', region || '-'), flag('capacity', capacity || '0')],
    verb: 'Change',
    ...requests('changed', (query, { region, capacity }) => change('PUT', seedPath(store, name) + query, { host, port, network_type, region, capacity: Number(capacity) })),
  });
}

export function drainSeed(store, { name }) {
  confirm(store, {
    title: `Drain the seed ${name}`,
    effects: () => ['Nodes move to other relays, and their streams go on. The seed gets no new pairs or clients until you undrain it.'],
    command: () => ['seeds', 'drain', name],
    verb: 'Drain',
    run: () => change('PUT', `${seedPath(store, name)}/drain`).then(() => `The seed ${name} is draining.`),
  });
}

export function undrainSeed(store, { name }) {
  confirm(store, {
    title: `Undrain the seed ${name}`,
    effects: () => ['The seed takes pairs and clients again.'],
    command: () => ['seeds', 'undrain', name],
    verb: 'Undrain',
    run: () => change('DELETE', `${seedPath(store, name)}/drain`).then(() => `The seed ${name} is no longer draining.`),
  });
}

export function deleteSeed(store, seed) {
  const isLastPublic = counts(seed) && store.seeds.filter(counts).length === 1;
  confirm(store, {
    title: `Delete the seed ${seed.name}`,
    effects: () => [
      ['The server at ', h('code', {}, seedAddress(seed)), ' is no longer a seed of the cluster.'],
      isLastPublic && store.cluster.type === 'DYNAMIC' && h('b', {}, 'It is the last public seed: the cluster becomes effectively PRIVATE, and refuses nodes from public addresses.'),
      seed.origin === 'flag' && sentence('The server’s --seed names it, so it is back after the next start unless you take it out there too.'),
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
  const title = `The seed ${seed.name} is ${done}`;
  if (effect.effective === effect.effective_before) return `${title}${warning ? `, but ${warning}` : ''}.`;
  const sentences = [...effect.summary, warning && `${warning}.`].filter(Boolean);
  return { title, element: h('ul', { id: 'effects' }, sentences.map((words) => h('li', {}, sentence(words)))) };
}
