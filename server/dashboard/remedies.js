// @ts-check
// Links each warning of the server to the place where it can be fixed or is explained.

import { h } from './dom.js';

const MANUAL = 'https://github.com/meetpoint/meetpoint/blob/main/docs/reference/error-codes.md';

/** @type {{ href: string, label: string, codes: string[] }[]} */
const REMEDIES = [
  { href: '#/servers', label: 'Add a public seed', codes: ['private_only'] },
  { href: '#/servers', label: 'Enable the relay on a seed', codes: ['no_relay'] },
  { href: '#/servers', label: 'Check the seeds', codes: ['seed_down', 'seed_returned', 'unresolved_seed', 'not_a_seed'] },
  { href: '#/servers', label: 'Check the servers', codes: ['no_leader', 'server_down', 'server_behind'] },
  { href: '#/tokens', label: 'Manage join tokens', codes: ['join_token_revoked', 'old_join_tokens'] },
  { href: '#/access', label: 'Manage issuers and rules', codes: ['issuer_without_rules', 'issuer_keys_unavailable'] },
  manual('settings-warnings', ['setting_changed', 'file_replaced']),
  manual('token-warnings', ['api_token_replaced', 'open_join', 'wide_relay_scope', 'plain_http']),
  manual('address-and-relay-warnings', [
    'relay_private', 'relay_ip_missing', 'seed_elsewhere', 'external_ip_unresolved', 'proxy_down', 'unnamed_proxy',
    'no_ipv6', 'no_stun_stream',
  ]),
  manual('firewall-and-proxy-warnings', ['udp_proxy', 'stun_blocked', 'stun_alt_port_blocked']),
  manual('certificate-warnings', [
    'certificate_ends', 'certificate_ended', 'certificate_not_yet_valid', 'certificate_name', 'certificate_chain',
    'certificate_order', 'certificate_unread',
  ]),
  manual('capacity-and-storage-warnings', ['near_max_nodes', 'near_max_open_files', 'registry_damaged', 'disk_hung', 'diverged']),
];

/**
 * @param {string} section
 * @param {string[]} codes
 */
function manual(section, codes) {
  return { href: `${MANUAL}#${section}`, label: 'How to fix this', codes };
}

/**
 * Returns the link for the warning with this code.
 *
 * @param {string} code
 */
export function remedy(code) {
  const { href, label } = REMEDIES.find(({ codes }) => codes.includes(code)) ?? manual('server-warnings', []);
  return h('a', href.startsWith('#') ? { href } : { href, target: '_blank', rel: 'noreferrer' }, label);
}
