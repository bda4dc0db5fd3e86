// Changes to seeds: adding, approving and deleting them.

import { change, seg } from '../api.js';
import { confirm, field } from '../dialog.js';
import { h, sentence } from '../dom.js';

const seedPath = (store, name) => `${store.base()}/seeds/${seg(name)}`;
const counts = (seed) => seed.public && seed.approved;
/** The host and the port of a seed. An IPv6 address is in brackets. */
export const seedAddress = ({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`;
const mayBecomePublic = ({ cluster }) => cluster.type === 'DYNAMIC' && cluster.effective === 'PRIVATE';

export function addSeed(store) {
  const typed = ({ name, host, port }) => ({ name, host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port) });
  confirm(store, {
    title: 'Add a seed',
    fields: [
      // A name of dots alone would be a step in the request's path.
      field('name', 'Name', { required: true, maxlength: 63, pattern: '.*[^.\\s].*' }),
      h('div', { class: 'pair' }, field('host', 'Host', { required: true, placeholder: 'rendezvous.example.org' }), field('port', 'Port', { type: 'number', required: true, min: 1, max: 65_535, value: 8080 })),
    ],
    effects({ name }) {
      const known = store.seeds.find((seed) => seed.name.toLowerCase() === name.toLowerCase());
      return [
        known && ['This replaces the seed ', h('b', {}, known.name), ' at ', h('code', {}, seedAddress(known)), '.'],
        'This server verifies the seed, and pins the key that it proves first. Nodes learn of it as a server of the cluster.',
        mayBecomePublic(store) && 'If its address is public, the cluster becomes effectively PUBLIC.',
      ];
    },
    command: (values) => ['seeds', 'put', `${values.name || 'NAME'}@${seedAddress(typed({ ...values, host: values.host || 'HOST' }))}`],
    verb: 'Add',
    ...requests('added', (query, values) => {
      const { name, ...address } = typed(values);
      return change('PUT', seedPath(store, name) + query, address);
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
