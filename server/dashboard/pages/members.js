// The members of the cluster layer, as they see each other.

import { count, h, ms, plural, set, state } from '../dom.js';
import { figure, filter, head, some } from '../parts.js';
import { table } from '../table.js';

/** The states of members, those that need attention first: their shape and their word. */
const MEMBERS = { suspect: ['warn', 'Suspect'], parted: ['split', 'Partitioned'], dead: ['bad', 'Dead'], alive: ['good', 'Alive'] };

/** Sentences about suspected members and a partition, if there are any. */
export function troubles(members) {
  const suspects = members.filter((member) => member.state === 'suspect').length;
  const sides = new Map();
  for (const { side } of members) if (side) sides.set(side, (sides.get(side) ?? 0) + 1);
  const away = members.filter((member) => member.state === 'parted' && !member.side).length;
  const parts = [...sides].sort(([a], [b]) => a - b).map(([side, size]) => `${plural(size, 'member')} on side ${side}`);
  if (away) parts.push(`${plural(away, 'member')} not connected to this server`);
  return [
    suspects > 0 && `${plural(suspects, 'member is', 'members are')} not responding to other members.`,
    sides.size > 0 && `Network partition detected: ${parts.join(', ')}.`,
  ].filter(Boolean);
}

/** A member's services, with calls per second and their duration. */
function services(member) {
  if (!member.services.length) return '–';
  return member.services.map((service) => h('span', { class: 'service', title: `${service.in_flight} of ${service.limit} calls in flight` },
    h('b', {}, service.name), ` ${count(service.per_second)}/s, ${ms(service.took_ms)}`));
}

export function members(store) {
  const figures = h('dl', { class: 'figures', 'aria-label': 'Members by state' });
  const notes = h('div', { class: 'head' });
  const found = filter('Search', () => show());
  const total = h('p', { class: 'soft push', role: 'status' });
  const name = (member) => member.name ?? store.name(member.id);
  const side = (member) => (member.side ? `Side ${member.side}` : '–');
  const list = table('Members', [
    { title: 'Name', cut: true, cell: (member) => (store.nodes.has(member.id) ? h('a', { href: `#/nodes/${member.id}` }, name(member)) : h('b', {}, name(member))) },
    { title: 'State', cell: (member) => state(MEMBERS[member.state][0], MEMBERS[member.state][1]) },
    { title: 'Reported by', right: true, cell: (member) => `${count(member.reported_by)} of ${count(member.reporters)}` },
    { title: 'Services', cell: services },
    { title: 'Sessions', right: true, cell: (member) => (member.sessions ? h('span', { title: `${count(member.sessions_moved)} taken over from other members` }, count(member.sessions)) : '–') },
    { title: 'Link quality', right: true, minor: true, cell: (member) => (member.link_score === null ? '–' : `${member.link_score}/100`) },
    { title: 'Partition', minor: true, cell: side },
  ], 'No members found. Nodes that run the cluster layer add-on appear here.');
  const rows = h('section', { class: 'card', 'aria-label': 'Members' }, h('header', {}, found.element, total), list.element);
  function show() {
    const all = store.members;
    const order = Object.keys(MEMBERS);
    set(figures, figure('Members', count(all.length)), ['alive', 'suspect', 'parted', 'dead'].map((one) => figure(MEMBERS[one][1], count(all.filter((member) => member.state === one).length))));
    set(notes, troubles(all).map((words) => h('div', { class: 'note bad' }, h('p', {}, words))));
    notes.hidden = !notes.childElementCount;
    const fitting = all.filter((member) => found.fits(name(member), member.id, MEMBERS[member.state][1], side(member), ...member.services.map((service) => service.name)));
    fitting.sort((a, b) => order.indexOf(a.state) - order.indexOf(b.state) || name(a).localeCompare(name(b)));
    total.textContent = some(fitting, all, 'member');
    list.show(fitting);
  }
  const about = h('p', { class: 'soft' }, 'Nodes that run the cluster layer add-on, with the state that most other members report for them. Unhealthy members are listed first.');
  return { title: 'Members', lists: ['members'], element: [head('Members', about), figures, notes, rows], show };
}
