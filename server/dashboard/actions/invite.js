// Inviting a machine: the lines to paste there, a QR code, and the wait for the machine.

import { change, get, seg } from '../api.js';
import { action, confirm, copyable, field, flag, listed } from '../dialog.js';
import { clock, h, s, set, span, state } from '../dom.js';
import { asking } from '../parts.js';
import { tokenPath } from './tokens.js';

const DEFAULT_LIFETIME_S = 600;
const LIFETIMES = [[DEFAULT_LIFETIME_S, '10 minutes'], [3600, '1 hour'], [86_400, '1 day']];
/** How often an open invitation is read: no event reports its use. */
const POLL_MS = 2000;
/** The light modules around a QR code (ISO/IEC 18004). */
const QUIET_ZONE = 4;

export const inviteButton = (store) => action(store, 'Invite machine', () => invite(store), { main: true });

function invite(store) {
  confirm(store, {
    title: 'Invite machine',
    fields: [
      h('div', { class: 'pair' }, field('lifetime', 'Expires in', { choices: LIFETIMES }), field('offers', 'Services to offer', { placeholder: 'ssh=22' })),
      field('url', 'Server URL', { inputmode: 'url', placeholder: 'Detected automatically', help: 'The URL that the new machine will use to connect to this server.' }),
    ],
    effects: ({ lifetime, offers }) => [
      `You will get a command to run on the new machine. It can be used once and expires in ${span(Number(lifetime))}. Anyone who has it can join cluster “${store.cluster.name}”.`,
      offers && `If you use one of the install commands, the machine will offer these services to other nodes: ${listed(offers).join(', ')}.`,
    ],
    command: ({ lifetime, offers, url }) => ['invite', flag('url', url), flag('expires-in', Number(lifetime) !== DEFAULT_LIFETIME_S && `${lifetime}s`), ...listed(offers).map((offer) => flag('offer', offer))],
    verb: 'Create invitation',
    async run({ lifetime, offers, url }) {
      return waiting(store, await change('POST', `${store.base()}/invitations`, { url: url || undefined, expires_in_s: Number(lifetime), offers: listed(offers) }));
    },
  });
}

/** Shows the lines until the invitation is used, withdrawn or expired. */
function waiting(store, { invitation, login, install, install_powershell: powershell }) {
  const status = h('p', { role: 'status' }, state('idle', 'Waiting for the machine to join…'));
  const notes = h('div', {});
  const lines = h('div', { class: 'lines-to-paste' },
    h('p', {}, 'Run one of these commands on the new machine. The invitation can be used once and is valid until ', clock(invitation.expires_unix_ms), ', even if you close this dialog.'),
    install && copyable('Install on Linux or macOS', install.line, 'install'), powershell && copyable('Install on Windows (PowerShell)', powershell.line, 'powershell'),
    copyable('If Meetpoint is already installed', login.line, 'login'), login.qr && qrCode(login.qr, 'QR code for the login command'),
    h('div', {}, action(store, 'Revoke invitation', () => withdraw(store, invitation))));
  const end = asking(store, notes, async (signal) => {
    const now = await get(`${store.base()}/invitations/${seg(invitation.id)}`, signal);
    if (now.state === 'open') return;
    end();
    lines.remove();
    set(status, now.state === 'used' ? state('good', h('b', {}, now.machine), ` joined cluster “${store.cluster.name}”.`) : state('bad', now.state === 'expired' ? 'This invitation has expired.' : 'This invitation was revoked.'));
  }, POLL_MS);
  return { title: 'Invitation', element: [status, notes, lines], end };
}

function withdraw(store, invitation) {
  confirm(store, {
    title: 'Revoke invitation',
    effects: () => ['The commands in this invitation will stop working.'],
    command: () => ['tokens', 'revoke', invitation.id],
    verb: 'Revoke',
    danger: true,
    async run() {
      await change('DELETE', tokenPath(store, invitation));
      return 'Invitation revoked.';
    },
  });
}

/** Draws rows of modules, `1` for a dark one. It is dark on light in each theme: many scanners read no other. */
function qrCode(rows, label) {
  const size = rows.length + 2 * QUIET_ZONE;
  const runs = rows.flatMap((row, y) => [...row.matchAll(/1+/g)].map(({ 0: { length }, index }) => `M${index + QUIET_ZONE} ${y + QUIET_ZONE}h${length}v1h-${length}z`));
  return s('svg', { class: 'qr', viewBox: `0 0 ${size} ${size}`, role: 'img', 'aria-label': label, 'shape-rendering': 'crispEdges' },
    s('rect', { width: size, height: size, fill: '#fff' }), s('path', { d: runs.join(''), fill: '#000' }));
}
