// The first page: key figures, what needs attention, the drawing of the cluster, the latest events, and the history.

import { inviteButton } from '../actions/invite.js';
import { quantiles } from '../charts.js';
import { card, count, h, ms, plural, sentence, set } from '../dom.js';
import { graph } from '../graph.js';
import { figure, head, names, refusal, withActions } from '../parts.js';
import { remedy } from '../remedies.js';
import { blocks } from './blocks.js';
import { curves } from './curves.js';
import { log } from './events.js';
import { troubles } from './members.js';
import { firstSteps } from './nodes.js';

export function overview(store) {
  const figures = h('dl', { class: 'figures', 'aria-label': 'Cluster summary' });
  const notes = h('div', { class: 'head' });
  const recent = h('div', { class: 'body' });
  const drawn = graph(store, (place) => { location.hash = place; });
  const events = card('Recent events', h('a', { class: 'push', href: '#/events' }, 'All events'), recent);
  const grid = h('div', { class: 'wide' }, drawn.element, events);
  const spread = blocks(store);
  const history = curves(store);
  const steps = h('div', {});
  const title = h('span', {});
  const element = [withActions(head(title), inviteButton(store)), notes, figures, steps, grid, history.element, spread.element];
  function show() {
    const { cluster, nodes, paths } = store;
    title.textContent = `Cluster: ${cluster.name}`;
    const isCut = store.isCut('nodes');
    const here = isCut ? store.status.clusters.find(({ name }) => name === cluster.name)?.nodes_present ?? 0 : store.present().length;
    history.setNodes(store.status.clusters.reduce((sum, other) => sum + (other.name === cluster.name ? 0 : other.nodes_present), here));
    const list = [...paths.values()];
    const of = (name) => list.filter((path) => path.path === name).length;
    const rtts = quantiles(list.map((path) => path.rtt_ms).filter((rtt) => typeof rtt === 'number'));
    const seeds = store.seeds.filter((seed) => seed.public);
    const up = seeds.filter((seed) => seed.status === 'up').length;
    const trouble = troubles(store.members);
    const [refused, ...others] = store.refusals;
    set(notes, store.pending.length > 0 && h('div', { class: 'note' }, h('b', {}, 'Pending'), h('p', {}, h('a', { href: '#/nodes' }, `${plural(store.pending.length, 'machine is waiting', 'machines are waiting')} for approval`), ': ', names(store.pending), '.')),
      refused && h('div', { class: 'note bad' }, h('b', {}, 'Rejected'), h('p', {}, h('bdi', {}, refused.name), ': ', refusal(refused.refused), ' ',
      h('a', { href: '#/nodes' }, others.length ? `View ${plural(others.length, 'more rejected node')}` : 'View all nodes'))), trouble.length > 0 && h('div', { class: 'note bad' }, h('b', {}, 'Members'), h('p', {}, trouble.join(' '), ' ', h('a', { href: '#/members' }, 'View all members'))),
      store.status.warnings.map((warning) => h('div', { class: 'note' }, h('b', {}, 'Warning'), h('p', {}, sentence(warning.message), '. ', remedy(warning.code)))));
    notes.hidden = !notes.childElementCount;
    set(figures,
      figure('Nodes online', count(here), !isCut && `of ${count(nodes.size)}`), figure('Direct paths', count(of('direct'))), figure('Relayed paths', count(of('relay'))),
      figure('Pairs with no path', count(of('none'))), figure('Median RTT', rtts ? ms(rtts.middle) : '–'),
      figure('Public seeds online', seeds.length ? count(up) : 'None', seeds.length > 0 && `of ${count(seeds.length)}`), figure(cluster.type === cluster.effective ? 'Network' : `Network (${cluster.type})`, cluster.effective));
    const isEmpty = nodes.size === 0 && here === 0;
    grid.hidden = isEmpty;
    set(steps, isEmpty && firstSteps(store));
    steps.hidden = !isEmpty;
    // A drawing of some nodes would show them without their peers.
    drawn.element.hidden = isCut;
    grid.classList.toggle('wide', !isCut);
    if (!isEmpty && !isCut) drawn.show();
    set(recent, log(store, store.events, 12, { brief: true }));
    spread.show();
  }
  return { title: 'Overview', element, show, lists: ['paths'], theme: history.draw, end() { drawn.end(); history.end(); } };
}
