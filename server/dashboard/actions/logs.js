// Changes of logs: deleting a log, a group or kept messages, and deciding on a group's dead letters.

import { change, seg } from '../api.js';
import { confirm } from '../dialog.js';
import { h, plural } from '../dom.js';

const logPath = (store, log) => `${store.base()}/logs/${seg(log)}`;
export const groupPath = (store, log, group) => `${logPath(store, log)}/groups/${seg(group)}`;

export function deleteLog(store, log) {
  remove(store, `log ${log}`, logPath(store, log), ['log', 'delete', log], [
    ['All entries and consumer groups in ', h('b', {}, log), ' will be deleted from every server. They can only be recovered from a backup.'],
    'Active readers and writers will receive an error. If an application opens the log again, it will be recreated empty, starting at sequence number 1.',
  ]);
}

export function deleteGroup(store, log, group) {
  remove(store, `consumer group ${group}`, groupPath(store, log, group), ['log', 'delete-group', log, group], [
    ['The progress of ', h('b', {}, group), ' in log ', h('b', {}, log), ' will be lost. If the log retains entries only until they are read, it will stop waiting for this group.'],
    'Active consumers will receive an error. If a consumer joins again, the group will be recreated and may receive entries that were already processed.',
  ]);
}

export function deleteKept(store, member) {
  remove(store, `stored messages for ${member}`, `${store.base()}/mailboxes/${seg(member)}`, ['log', 'mailboxes', 'delete', member], [
    ['All messages stored for ', h('b', {}, member), ' will be deleted, including those in the member’s other mailboxes.'],
    'The senders will not be notified.',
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
    effects: () => [[`This will redeliver ${what} to consumer group `, h('b', {}, group.name), '.'], `An entry will become a dead letter again after ${plural(group.max_failures, 'failure')}.`],
    command: () => ['log', 'retry', log, group.name, argument],
    verb: 'Retry',
    async run() {
      await change('POST', `${groupPath(store, log, group.name)}/dead-letters/retry${query}`);
      return `Queued ${what} for redelivery to ${group.name}.`;
    },
  });
}

export function dismiss(store, log, group, number) {
  const [what, query, argument] = chosen(number);
  confirm(store, {
    title: `Dismiss ${what}`,
    effects: () => [[`This will mark ${what} as processed for consumer group `, h('b', {}, group.name), ', without retrying.']],
    command: () => ['log', 'dismiss', log, group.name, argument],
    verb: 'Dismiss',
    danger: true,
    async run() {
      await change('DELETE', `${groupPath(store, log, group.name)}/dead-letters${query}`);
      return `Dismissed ${what}.`;
    },
  });
}
