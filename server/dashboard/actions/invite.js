// Inviting a machine: the lines to paste there, a QR code, and the wait for the machine.

import { change, get, seg } from '../api.js';
import { action, confirm, copyable, field, flag, listed } from '../dialog.js';
import { clock, h, s, set, span, state } from '../dom.js';
import { asking } from '../parts.js';
import { tokenPath } from './tokens.js';

const DEFAULT_LIFETIME_S = 600;
const LIFETIMES = [[DEFAULT_LIFETIME_S, '10 min'], [3600, '1 hour'], [86_400, '1 day']];
/** How often an open invitation is read: no event reports its use. */
const POLL_MS = 2000;
/** The light modules around a QR code (ISO/IEC 18004). */
const QUIET_ZONE = 4;

export const inviteButton = (store) => action(store, 'Invite a machine', () => invite(store), { main: true });

function invite(store) {
  confirm(store, {
    title: 'Invite a machine',
    fields: [
      h('div', { class: 'pair' }, field('lifetime', 'Expires in', { choices: LIFETIMES }), field('offers', 'Offers', { placeholder: 'ssh=22' })),
      field('url', 'URL of this server', { inputmode: 'url', placeholder: 'found by the server', help: 'The URL at which the other machine reaches it.' }),
    ],
    effects: ({ lifetime, offers }) => [
      `You get a line to paste on the other machine. It works once, for ${span(Number(lifetime))}: whoever has it can join the cluster ${store.cluster.name}.`,
      offers && `If the line installs the program, the machine offers ${listed(offers).join(', ')} to the other nodes.`,
    ],
    command: ({ lifetime, offers, url }) => ['invite', flag('url', url), flag('expires-in', Number(lifetime) !== DEFAULT_LIFETIME_S && `${lifetime}s`), ...listed(offers).map((offer) => flag('offer', offer))],
    verb: 'Invite',
    async run({ lifetime, offers, url }) {
      return waiting(store, await change('POST', `${store.base()}/invitations`, { url: url || undefined, expires_in_s: Number(lifetime), offers: listed(offers) }));
    },
  });
}

/** Shows the lines until the invitation is used, withdrawn or expired. */
function waiting(store, { invitation, login, install, install_powershell: powershell }) {
  const status = h('p', { role: 'status' }, state('idle', 'Waiting for the machine'));
  const notes = h('div', {});
  const lines = h('div', { class: 'lines-to-paste' },
    h('p', {}, 'Paste one of these on the other machine. It works once, until ', clock(invitation.expires_unix_ms), ', also if you close this.'),
    install && copyable('Linux and macOS', install.line, 'install'), powershell && copyable('Windows, in PowerShell', powershell.line, 'powershell'),
    copyable('A machine that has the program', login.line, 'login'), login.qr && qrCode(login.qr, 'QR code of the line for a machine that has the program'),
    h('div', {}, action(store, 'Withdraw', () => withdraw(store, invitation))));
  const end = asking(store, notes, async (signal) => {
    const now = await get(`${store.base()}/invitations/${seg(invitation.id)}`, signal);
    if (now.state === 'open') return;
    end();
    lines.remove();
    set(status, now.state === 'used' ? state('good', h('b', {}, now.machine), ` has joined the cluster ${store.cluster.name}`) : state('bad', `The invitation is ${now.state}`));
  }, POLL_MS);
  return { title: 'Invitation', element: [status, notes, lines], end };
}

function withdraw(store, invitation) {
  confirm(store, {
    title: 'Withdraw the invitation',
    effects: () => ['Its lines admit no machine any more.'],
    command: () => ['tokens', 'revoke', invitation.id],
    verb: 'Withdraw',
    danger: true,
    async run() {
      await change('DELETE', tokenPath(store, invitation));
      return 'The invitation is withdrawn.';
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
