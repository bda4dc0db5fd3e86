// The cluster's logs with their groups, the messages that are kept for members, and a group's dead letters.

import { deleteGroup, deleteKept, deleteLog, dismiss, groupPath, retry } from '../actions/logs.js';
import { all, get, seg } from '../api.js';
import { action } from '../dialog.js';
import { ago, bytes, card, count, h, plural, sentence, set, span, state } from '../dom.js';
import { actionColumn, asking, atHomeOnly, figure, filter, head, needsAddOn, some, withActions } from '../parts.js';
import { table } from '../table.js';

/** The rows of a list that are read. All of them are read at each poll, and requests count against the token's limit. */
const MAX_ROWS = 2000;
/** The shortest time over which a rate is computed. */
const MIN_RATE_INTERVAL_MS = 1000;

const sum = (rows, value) => rows.reduce((total, row) => total + value(row), 0);
const perSecond = (rate) => (rate === undefined ? '–' : `${rate > 0 && rate < 10 ? rate.toFixed(1) : count(Math.round(rate))}/s`);
const numbers = (title, field, more) => ({ title, right: true, cell: (row) => count(row[field]), value: (row) => row[field], ...more });
const size = { title: 'Size', right: true, cell: (row) => bytes(row.bytes), value: (row) => row.bytes };
const note = (title, words) => h('div', { class: 'note' }, h('b', {}, title), h('p', {}, sentence(words)));
const cutOff = (rows, what, command) => rows.length >= MAX_ROWS && note('Partial results', `Lists and totals include only the first ${count(rows.length)} ${what}. Run \`meetpoint ${command}\` to see all of them.`);

export function logs(store) {
  if (store.cluster.foreign) return atHomeOnly('Logs');
  let [found, mailboxes] = [[], []];
  const withRates = rates();
  const [notes, troubles] = [h('div', {}), h('div', { class: 'head' })];
  const figures = h('dl', { class: 'figures', 'aria-label': 'Totals for all logs', hidden: true });
  const search = filter('Search', show);
  const total = h('p', { class: 'soft push', role: 'status' });
  const [list, groupList, keptList] = [logTable(store), groupTable(store), keptTable(store)];
  function show() {
    const groups = found.flatMap((log) => log.groups.map((group) => ({ ...group, log: log.name })));
    const rate = found.some((log) => log.rate !== undefined) ? sum(found, (log) => log.rate ?? 0) : undefined;
    figures.hidden = false;
    set(figures, figure('Logs', count(found.length)), figure('Entries', count(sum(found, (log) => log.entries))), figure('Size', bytes(sum(found, (log) => log.bytes))),
      figure('Append rate', perSecond(rate)), figure('Dead letters', count(sum(groups, (group) => group.aside))), figure('Stored messages', count(sum(mailboxes, (one) => one.messages))));
    set(troubles, oldCopy(found), cutOff(found, 'logs', 'log list'), cutOff(mailboxes, 'mailboxes', 'log mailboxes'));
    const fitting = found.filter((log) => search.fits(log.name, ...log.groups.map((group) => group.name)));
    total.textContent = some(fitting, found, 'log');
    list.show(fitting);
    groupList.show(groups.filter((group) => search.fits(group.log, group.name)));
    keptList.show(mailboxes.filter((one) => search.fits(one.member, one.name)));
  }
  const end = asking(store, notes, async (signal) => {
    const [newest, kept] = await Promise.all(['logs', 'mailboxes'].map((path) => all(`${store.base()}/${path}`, signal, MAX_ROWS))).catch(needsAddOn('logs'));
    [found, mailboxes] = [withRates(newest, performance.now()), kept];
    show();
  });
  const about = h('p', { class: 'soft' }, 'Logs deliver entries to all members in the same order. Mailboxes store messages until their recipient receives them.');
  const rows = h('section', { class: 'card', 'aria-label': 'Logs' }, h('header', {}, search.element, total), list.element);
  return { title: 'Logs', element: [head('Logs', about), figures, notes, troubles, rows, card('Consumer groups', null, groupList.element), card('Mailboxes', null, keptList.element)], end };
}

/** Returns a function that adds `rate` to logs: the appends per second since an earlier call. A log that was replaced or restored has none. */
function rates() {
  let samples = new Map();
  function sample({ name, created_unix_ms: created, last }, now) {
    const before = samples.get(name);
    if (before?.created !== created || before.last > last) return { created, last, now };
    return now - before.now < MIN_RATE_INTERVAL_MS ? before : { created, last, now, rate: (last - before.last) * 1000 / (now - before.now) };
  }
  return (found, now) => {
    samples = new Map(found.map((log) => [log.name, sample(log, now)]));
    return found.map((log) => ({ ...log, rate: samples.get(log.name).rate }));
  };
}

function oldCopy(found) {
  const old = found.find((log) => log.age_ms !== null);
  return old && note('Stale data', `This data has not been confirmed by a majority of the servers and may be out of date. This server last received an update ${span(old.age_ms / 1000)} ago.`);
}

/** Which entries a log keeps. */
function retention({ settings }) {
  const limit = settings.max_bytes && `${bytes(settings.max_bytes)}${settings.refuse_when_full ? ' (rejects appends when full)' : ''}`;
  return [settings.compacted && 'latest entry per key', settings.until_read && 'until read', settings.max_age_ms && span(settings.max_age_ms / 1000), limit].filter(Boolean).join(', ') || 'unlimited';
}

function logTable(store) {
  return table('Logs', [
    { title: 'Log', cut: true, cell: (log) => h('b', {}, log.name), value: (log) => log.name },
    numbers('Entries', 'entries'),
    numbers('Last sequence', 'last', { minor: true }),
    size,
    { title: 'Append rate', right: true, cell: (log) => perSecond(log.rate), value: (log) => log.rate },
    { title: 'Retention', cell: retention },
    actionColumn(store, (log) => action(store, 'Delete', () => deleteLog(store, log.name), { about: `log ${log.name}` })),
  ], sentence('No logs found. A log is created when an application first opens it, or when you run `meetpoint log append`.'));
}

function groupTable(store) {
  const deadLetterLink = ({ log, name, aside: entries }) => (store.mayChange() ? h('a', { href: `#/logs/${seg(log)}/${seg(name)}`, 'aria-label': `${plural(entries, 'dead letter')} for ${name} in ${log}` }, count(entries)) : count(entries));
  return table('Consumer groups', [
    { title: 'Group', cut: true, cell: (group) => [h('bdi', {}, group.log), ' / ', h('b', {}, group.name)], value: (group) => `${group.log} ${group.name}` },
    numbers('Lag', 'behind'),
    numbers('Consumers', 'readers', { cell: (group) => (group.readers === 0 && group.behind > 0 ? state('warn', 'None') : count(group.readers)) }),
    numbers('In progress', 'held', { cell: (group) => (group.held ? `${count(group.held)} (longest: ${span(group.held_longest_ms / 1000)})` : '0') }),
    numbers('Dead letters', 'aside', { cell: (group) => (group.aside ? state('bad', deadLetterLink(group)) : '0') }),
    numbers('Missed', 'missed', { cell: (group) => (group.missed ? state('warn', count(group.missed)) : '0') }),
    actionColumn(store, ({ log, name }) => action(store, 'Delete', () => deleteGroup(store, log, name), { about: `group ${name} in ${log}` })),
  ], 'No consumer groups found. A consumer group distributes a log’s entries among its consumers.');
}

function keptTable(store) {
  return table('Mailboxes', [
    { title: 'Recipient', cut: true, cell: (one) => h('b', {}, one.member), value: (one) => one.member },
    { title: 'Message name', cut: true, cell: (one) => h('bdi', {}, one.name), value: (one) => one.name },
    numbers('Messages', 'messages'),
    { ...size, minor: true },
    { title: 'Oldest', cell: (one) => ago(one.oldest_unix_ms, store.skew), value: (one) => one.oldest_unix_ms },
    numbers('Expired', 'expired'),
    actionColumn(store, ({ member, name }) => action(store, 'Delete', () => deleteKept(store, member), { about: `messages for ${member}`, key: `${member}/${name}` })),
  ], 'No stored messages found.');
}

/** A group's dead letters. The reasons are the readers' own words, which a viewer may not read. */
export function deadLetters(store, [log, name]) {
  const title = `Dead letters for ${name}`;
  const about = h('p', { class: 'soft' }, 'Entries in ', h('bdi', {}, log), ' that this consumer group failed to process too many times. The group skips them and continues with the remaining entries.');
  const heading = head(h('span', {}, h('span', { class: 'crumb' }, h('a', { href: '#/logs' }, 'Logs'), ' / '), title), about);
  if (!store.mayChange()) return { title, element: [heading, h('p', { class: 'empty' }, 'To view dead letters, sign in to the cluster’s home server with the admin token.')] };
  let group = null;
  const [notes, troubles] = [h('div', {}), h('div', {})];
  const verbs = [['Retry', retry], ['Dismiss', dismiss]];
  const forAll = verbs.map(([words, ask]) => action(store, `${words} all`, () => ask(store, log, group)));
  const offer = (isOffered) => forAll.forEach((button) => { button.hidden = !isOffered; });
  const total = h('p', { class: 'soft push', role: 'status' });
  const list = table('Entries', [
    { title: 'Entry', cell: (entry) => h('b', {}, String(entry.number)), value: (entry) => entry.number },
    numbers('Failures', 'failures'),
    { title: 'Last error', cut: true, long: true, cell: (entry) => h('bdi', { title: entry.reason }, entry.reason), value: (entry) => entry.reason },
    actionColumn(store, ({ number }) => verbs.map(([words, ask]) => action(store, words, () => ask(store, log, group, number), { about: `entry ${number}` }))),
  ], 'This consumer group has no dead letters.');
  offer(false);
  const end = asking(store, notes, async (signal) => {
    const [{ groups }, entries] = await Promise.all([get(`${store.base()}/logs/${seg(log)}`, signal), all(`${groupPath(store, log, name)}/dead-letters`, signal, MAX_ROWS)]).catch(needsAddOn('logs'));
    group = groups.find((one) => one.name.toLowerCase() === name.toLowerCase()) ?? group;
    total.textContent = plural(entries.length, 'entry', 'entries');
    set(troubles, cutOff(entries, 'entries', 'log dead-letters'));
    offer(entries.length > 0);
    list.show(entries);
  });
  return { title, element: [withActions(heading, ...forAll), notes, troubles, card('Entries', total, list.element)], end };
}
