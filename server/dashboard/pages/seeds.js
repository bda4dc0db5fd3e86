// The seeds of the cluster.

import { addSeed, approveSeed, deleteSeed, seedAddress } from '../actions/seeds.js';
import { action } from '../dialog.js';
import { ago, card, h, sentence, set, state } from '../dom.js';
import { actionColumn, head, withActions, yes } from '../parts.js';
import { table } from '../table.js';

const SEEDS = { up: 'good', unverified: 'idle', down: 'bad', refused: 'bad' };

export function seeds(store) {
  const list = table('Seeds', [
    { title: 'Name', cell: (seed) => h('b', {}, seed.name) },
    { title: 'State', cell: (seed) => [state(SEEDS[seed.status] ?? 'idle', seed.status), seed.reason && [' ', h('code', {}, seed.reason)]] },
    { title: 'Address', cell: (seed) => h('code', {}, seedAddress(seed)) },
    { title: 'Network', minor: true, cell: (seed) => (seed.public ? 'public' : 'private') },
    { title: 'Approved', minor: true, cell: (seed) => yes(seed.approved) },
    { title: 'Added by', minor: true, cell: (seed) => ({ flag: '--seed', operator: 'operator', self: 'itself' })[seed.origin] ?? seed.origin },
    { title: 'Verified', minor: true, cell: (seed) => (seed.verified_unix_ms ? ago(seed.verified_unix_ms, store.skew) : 'never') },
    actionColumn(store, (seed) => {
      // A button outlives the reading that it was drawn for.
      const button = (words, ask) => action(store, words, () => ask(store, store.seeds.find(({ name }) => name === seed.name) ?? seed), { about: seed.name });
      return [!seed.approved && button('Approve', approveSeed), button('Delete', deleteSeed)];
    }),
  ], 'This cluster has no seeds.');
  const notes = h('div', { class: 'head' });
  function show() {
    const troubled = store.seeds.filter((seed) => seed.reason);
    set(notes, troubled.map((seed) => h('div', { class: 'note bad' }, h('b', {}, seed.name), h('p', {}, h('code', {}, seed.reason), seed.hint && [': ', sentence(seed.hint)]))));
    notes.hidden = troubled.length === 0;
    list.show(store.seeds);
  }
  const heading = withActions(head('Seeds', h('p', { class: 'soft' }, 'Servers at which nodes can join the cluster.')), action(store, 'Add a seed', () => addSeed(store), { main: true }));
  return { title: 'Seeds', element: [heading, notes, card('Seeds', null, list.element)], show };
}
