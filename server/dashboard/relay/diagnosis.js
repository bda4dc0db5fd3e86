// @ts-check
// Tests a relay from this browser, and names the likely cause of each failure.

import { change, get } from '../api.js';
import { callBetweenAllocations, callFromOutside } from './call.js';

/** @typedef {import('./call.js').Outcome} Outcome */
/** @typedef {{ issuer: string, self_signed: boolean, matches_urls: boolean, expires_unix_ms: number }} Certificate */
/**
 * @typedef {object} Endpoint An item of `/v1/relay/endpoints`.
 * @property {string} relay
 * @property {string | null} cluster
 * @property {string[]} urls
 * @property {{ url: string, reason: string }[]} withheld
 * @property {string | null} ports
 * @property {string} ports_setting
 * @property {Certificate | null} certificate
 */
/**
 * @typedef {object} Refusal An item of `/v1/relay/refusals`.
 * @property {string} reason
 * @property {string} message
 * @property {string | null} setting
 * @property {string} relay
 * @property {string} user
 * @property {string | null} account
 * @property {string} client
 * @property {string | null} peer
 * @property {number} count
 * @property {number} last_unix_ms
 */
/** @typedef {{ relay: string, subject: string, verdict: 'works' | 'fails' | 'untested', advice: string }} Result */
/** @typedef {{ url: string, host: string, port: string, isTls: boolean, protocol: 'UDP' | 'TCP' }} Target */
/** @typedef {Outcome & { target: Target, refusal?: Refusal }} Attempt */

const USER = 'dashboard-test';
const LIFETIME_S = 300;
/** Allocation Quota Reached and Insufficient Capacity (RFC 8656, section 19). */
const CAPACITY_ERRORS = [486, 508];
/** The refusals that only concern this browser's address, and say nothing about the relay's ports. */
const OWN_ADDRESS_REASONS = ['private_peer', 'local_peer', 'address_family'];

/**
 * Makes a call over each of the relay's TURN URLs, and then one to its relayed ports.
 * @param {Endpoint} endpoint
 * @param {boolean} isOnlyServer Whether this relay is certain to be the server of this page.
 * @returns {Promise<Result[]>}
 */
export async function testRelay(endpoint, isOnlyServer) {
  const { relay, cluster } = endpoint;
  const user = cluster ? `${cluster}/${USER}` : USER;
  const created = await change('POST', '/v1/relay/credentials', { user, relay, lifetime_s: LIFETIME_S });
  /** @type {RTCIceServer | undefined} */
  const credentials = created.iceServers[0];
  if (!credentials) return [{ relay, subject: 'All URLs', verdict: 'untested', advice: 'The relay is not accepting clients yet.' }];

  /** @type {(url: string) => RTCIceServer} */
  const server = (url) => ({ ...credentials, urls: url });
  const targets = endpoint.urls.filter((url) => url.startsWith('turn')).map(parseUrl);
  const newRefusal = await watchRefusals(relay, user);

  const outcomes = await Promise.all(targets.map((target) => callBetweenAllocations(server(target.url))));
  for (const [index, { errorCode }] of outcomes.entries()) {
    // Concurrent calls may have exceeded a limit that a single call stays within.
    if (errorCode !== null && CAPACITY_ERRORS.includes(errorCode)) outcomes[index] = await callBetweenAllocations(server(targets[index].url));
  }

  const refusal = await newRefusal();
  const attempts = outcomes.map((outcome, index) => ({ ...outcome, target: targets[index], refusal }));
  const wrongAddress = await findWrongAddress(attempts, server, isOnlyServer);

  /** @type {Result[]} */
  const results = attempts.map((attempt) => ({
    relay,
    subject: attempt.target.url,
    verdict: attempt.isConnected ? 'works' : 'fails',
    advice: attempt.isConnected ? '' : adviceForUrl(attempt, attempts, endpoint, wrongAddress),
  }));

  const subject = `Relayed addresses (UDP ${endpoint.ports ?? 'ports'})`;
  const usable = attempts.find((attempt) => attempt.relayed);
  const stun = endpoint.urls.find((url) => url.startsWith('stun:'));
  if (!usable || !stun) return [...results, { relay, subject, verdict: 'untested', advice: 'This test needs a working URL.' }];

  const outcome = await callFromOutside(server(usable.target.url), { urls: stun });
  const attempt = { ...outcome, target: usable.target, refusal: await newRefusal() };
  return [...results, { relay, subject, ...judgePorts(attempt, endpoint) }];
}

/** @type {(url: string) => Target} */
function parseUrl(url) {
  const [, scheme, host, port, transport] = /^(turns?):(.*):(\d+)\?transport=(\w+)$/.exec(url) ?? [];
  return { url, host, port, isTls: scheme === 'turns', protocol: transport === 'udp' ? 'UDP' : 'TCP' };
}

/**
 * Returns a function that finds the test user's newest refusal since its previous call.
 * @param {string} relay
 * @param {string} user
 */
async function watchRefusals(relay, user) {
  /** @type {(refusal: Refusal) => string} */
  const key = ({ reason, client, peer, count }) => `${reason} ${client} ${peer} ${count}`;
  /** @type {Set<string>} */
  const known = new Set();

  async function next() {
    /** @type {Refusal[]} */
    const all = (await get('/v1/relay/refusals')).items;
    // Closing an allocation causes a mismatch if its connection was closed first.
    const own = all.filter((one) => one.relay === relay && one.user === user && one.reason !== 'allocation_mismatch');
    const added = own.find((one) => !known.has(key(one)));
    for (const one of own) known.add(key(one));
    return added;
  }

  await next();
  return next;
}

/**
 * Returns the advertised address if it is unreachable, although the same relay responds at another.
 * @param {Attempt[]} attempts
 * @param {(url: string) => RTCIceServer} server
 * @param {boolean} isOnlyServer
 */
async function findWrongAddress(attempts, server, isOnlyServer) {
  const plain = attempts.filter(({ target }) => !target.isTls);
  if (plain.length === 0 || plain.some((attempt) => attempt.relayed || attempt.errorCode)) return null;

  const advertised = plain[0].target.host;
  const host = attempts.find((attempt) => attempt.relayed)?.target.host ?? (isOnlyServer ? location.hostname : advertised);
  if (host === advertised) return null;

  /** @type {(attempt: Attempt) => Promise<Outcome>} */
  const retry = ({ target }) => callBetweenAllocations(server(target.url.replace(target.host, host)));
  const outcomes = await Promise.all(plain.map(retry));
  return outcomes.some((outcome) => outcome.relayed) ? { advertised, host } : null;
}

/**
 * @param {Attempt} attempt The attempt that failed.
 * @param {Attempt[]} attempts The attempts for all URLs.
 * @param {Endpoint} endpoint
 * @param {{ advertised: string, host: string } | null} wrongAddress
 */
function adviceForUrl({ target, relayed, errorCode, refusal }, attempts, endpoint, wrongAddress) {
  if (refusal && (relayed || errorCode)) return describeRefusal(refusal);
  if (errorCode) return `The relay rejected the request with error ${errorCode}.`;
  if (relayed) return `The relay was reached, but the call did not connect. Check for packet loss on ${target.protocol} port ${target.port}.`;

  if (target.host === wrongAddress?.advertised) {
    return `The relay responds at ${wrongAddress.host}, but not at its advertised address ${target.host}. `
      + 'Correct --public or --external-ip. If the address is right, test again from outside the server’s network.';
  }
  const certificateProblem = target.isTls && describeCertificate(endpoint.certificate, target.host);
  if (certificateProblem) return certificateProblem;

  const port = `${target.protocol} port ${target.port}`;
  if (!attempts.some((other) => other.relayed && other.target.host === target.host) && !target.isTls) {
    return `Nothing responds at ${target.host}. Check that this is the relay’s public address (--public or --external-ip), and allow inbound ${port}.`;
  }
  const trust = target.isTls ? ` If the port is open, this browser does not trust the certificate from ${endpoint.certificate?.issuer ?? 'its issuer'}.` : '';
  return `There is no response on ${port}. Allow it in the relay’s firewall, and check that your own network does not block it.${trust}`;
}

/** @type {(certificate: Certificate | null, host: string) => string | null} */
function describeCertificate(certificate, host) {
  if (!certificate) return null;

  if (certificate.expires_unix_ms < Date.now()) return `The certificate expired on ${new Date(certificate.expires_unix_ms).toISOString().slice(0, 10)}. Renew it (--tls-cert or --acme).`;
  if (certificate.self_signed) return 'Browsers reject the self-signed certificate. Obtain a trusted one with --acme or --tls-cert.';
  return certificate.matches_urls ? null : `The certificate is not valid for ${host}. Set --public to a name in the certificate.`;
}

/** @type {(refusal: Refusal) => string} */
function describeRefusal({ message, peer, setting }) {
  return `The relay reports “${message}”${peer ? ` for ${peer}` : ''}.${setting ? ` Check ${setting}.` : ''}`;
}

/** @type {(attempt: Attempt, endpoint: Endpoint) => Pick<Result, 'verdict' | 'advice'>} */
function judgePorts({ isConnected, relayed, peer, refusal }, endpoint) {
  if (isConnected) return { verdict: 'works', advice: '' };

  if (!peer) return { verdict: 'untested', advice: 'This test needs STUN over UDP, which did not respond.' };
  if (refusal && OWN_ADDRESS_REASONS.includes(refusal.reason)) {
    return { verdict: 'untested', advice: `The relay does not forward to this browser’s address, ${peer}. Test again from another network.` };
  }
  if (refusal) return { verdict: 'fails', advice: describeRefusal(refusal) };

  return {
    verdict: 'fails',
    advice: `Peers cannot reach the relayed addresses at ${relayed}. Allow inbound UDP ports ${endpoint.ports} (${endpoint.ports_setting}), `
      + 'and forward them without changing the port numbers. If that address is wrong, correct --external-ip.',
  };
}
