// Changes of logs: deleting a log, a group or kept messages, and deciding on a group's dead letters.

import { change, seg } from '../api.js';
import { confirm } from '../dialog.js';
import { h, plural } from '../dom.js';

const logPath = (store, log) => `${store.base()}/logs/${seg(log)}`;
export const groupPath = (store, log, group) => `${logPath(store, log)}/groups/${seg(group)}`;

export function deleteLog(store, log) {
  remove(store, `the log ${log}`, logPath(store, log), ['log', 'delete', log], [
    ['All entries and groups of ', h('b', {}, log), ' are deleted on all servers. Only a backup brings them back.'],
    'Its readers and writers get an error. A program that opens it again creates an empty log, which begins at number 1.',
  ]);
}

export function deleteGroup(store, log, group) {
  remove(store, `the group ${group}`, groupPath(store, log, group), ['log', 'delete-group', log, group], [
    ['The log ', h('b', {}, log), ' forgets which entries ', h('b', {}, group), ' has done. If it keeps entries only until they are read, it no longer waits for this group.'],
    'The group’s readers get an error. One that joins again creates it anew, and may get entries that were done already.',
  ]);
}

export function deleteKept(store, member) {
  remove(store, `the messages for ${member}`, `${store.base()}/mailboxes/${seg(member)}`, ['log', 'mailboxes', 'delete', member], [
    ['All messages that are kept for ', h('b', {}, member), ' are deleted, of every name.'],
    'Their senders are not told.',
  ]);
}

function remove(store, what, path, command, effects) {
  confirm(store, {
    title: `Delete ${what}`,
    effects: () => effects,
    command: () => command,
    verb: 'Delete',
    danger: true,
    async run() {
      await change('DELETE', path);
      return `Deleted ${what}.`;
    },
  });
}

/** The entry with this number, or without one all dead letters: as words, as a query, and as an argument of a command. */
const chosen = (number) => (number ? [`entry ${number}`, `?number=${number}`, String(number)] : ['all dead letters', '', '--all']);

export function retry(store, log, group, number) {
  const [what, query, argument] = chosen(number);
  confirm(store, {
    title: `Retry ${what}`,
    effects: () => [['The readers of ', h('b', {}, group.name), ` get ${what} again.`], `An entry becomes a dead letter again after ${plural(group.max_failures, 'failure')}.`],
    command: () => ['log', 'retry', log, group.name, argument],
    verb: 'Retry',
    async run() {
      await change('POST', `${groupPath(store, log, group.name)}/dead-letters/retry${query}`);
      return `${group.name} gets ${what} again.`;
    },
  });
}

export function dismiss(store, log, group, number) {
  const [what, query, argument] = chosen(number);
  confirm(store, {
    title: `Dismiss ${what}`,
    effects: () => [['The group ', h('b', {}, group.name), ` counts ${what} as done, although no reader has finished the work.`]],
    command: () => ['log', 'dismiss', log, group.name, argument],
    verb: 'Dismiss',
    danger: true,
    async run() {
      await change('DELETE', `${groupPath(store, log, group.name)}/dead-letters${query}`);
      return `Dismissed ${what}.`;
    },
  });
}
