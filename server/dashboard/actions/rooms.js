// @ts-check
// Dialogs that remove a member from a room or close the room.

import { change, seg } from '../api.js';
import { confirm as untypedConfirm, field, flag } from '../dialog.js';
import { isolated } from '../dom.js';

/** @typedef {import('./access.js').Store} Store */
/** @typedef {import('./access.js').Fields} Fields */
/** @typedef {{ id: string, name: string, owner: string | null, tags: string[], metadata: Fields }} Member */

/** @type {(store: Store, dialog: any) => void} */
const confirm = untypedConfirm;

const reasonField = () => field('reason', 'Reason', {
  maxlength: 255,
  help: 'Optional. The application of each removed member receives this text.',
});

/**
 * The name is sent in the query, because browsers and proxies rewrite `.`, `..` and `%2F` in a
 * path.
 * @type {(store: Store, room: string, suffix?: string, reason?: string) => string}
 */
export function roomPath(store, room, suffix = '', reason = '') {
  return `${store.base()}/rooms/-${suffix}?name=${seg(room)}${reason && `&reason=${seg(reason)}`}`;
}

/** @type {(store: Store, room: string, member: Member) => void} */
export function removeMember(store, room, { id, name }) {
  confirm(store, {
    title: `Remove ${name} from the room`,
    fields: [reasonField()],
    effects: () => [
      `The node will leave “${isolated(room)}”, and connections that depend on the room will be closed.`,
      'Passes (JWTs) issued before the removal will not let it return.',
    ],
    command: (/** @type {Fields} */ { reason }) => ['rooms', 'remove', room, id, flag('reason', reason)],
    verb: 'Remove',
    danger: true,
    async run(/** @type {Fields} */ { reason }) {
      await change('DELETE', roomPath(store, room, `/members/${id}`, reason));
      return `Removed ${name} from the room.`;
    },
  });
}

/** @type {(store: Store, room: string) => void} */
export function closeRoom(store, room) {
  confirm(store, {
    title: 'Close room',
    fields: [reasonField()],
    effects: () => [
      `All members will leave “${isolated(room)}”, and connections that depend on the room will be closed.`,
      'Passes (JWTs) issued earlier will no longer grant access to the room.',
    ],
    command: (/** @type {Fields} */ { reason }) => ['rooms', 'close', room, flag('reason', reason)],
    verb: 'Close room',
    danger: true,
    async run(/** @type {Fields} */ { reason }) {
      await change('DELETE', roomPath(store, room, '', reason));
      return 'Room closed.';
    },
  });
}
