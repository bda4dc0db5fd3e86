// @ts-check
// Makes WebRTC calls through a relay, with both ends in this page.

/** How long a browser may take to gather its candidates. */
const GATHER_TIMEOUT_MS = 8000;
/** How long a call may take to deliver its first message. */
const CONNECT_TIMEOUT_MS = 8000;

/**
 * @typedef {object} Outcome
 * @property {string | null} relayed The caller's relayed IP address, or `null` if it got none.
 * @property {string | null} peer The IP address of the other end, or `null` if it has none.
 * @property {number | null} errorCode The STUN or TURN error code, if the relay sent one.
 * @property {boolean} isConnected
 */

/**
 * Calls from one allocation to another. The relay forwards these packets internally, so the call
 * works even if the ports of the relayed addresses are blocked.
 * @param {RTCIceServer} turn
 */
export function callBetweenAllocations(turn) {
  return call(turn, { iceServers: [turn], iceTransportPolicy: 'relay' }, 'relay', (candidate) => candidate);
}

/**
 * Calls from this browser's own address to an allocation, as a peer without a relay does.
 *
 * The allocation is given the wrong port for its peer, as it would be behind a symmetric NAT.
 * Otherwise, its outgoing packets would open a stateful firewall, and hide that the port is blocked.
 * @param {RTCIceServer} turn
 * @param {RTCIceServer} stun
 */
export function callFromOutside(turn, stun) {
  return call(turn, { iceServers: [stun] }, 'srflx', (candidate) => {
    const fields = candidate.candidate.split(' ');
    fields[5] = String(Number(fields[5]) ^ 1);
    return { ...candidate.toJSON(), candidate: fields.join(' ') };
  });
}

/**
 * @param {RTCIceServer} turn
 * @param {RTCConfiguration} peerConfiguration
 * @param {RTCIceCandidateType} peerType The type of the peer's candidate that the caller gets.
 * @param {(candidate: RTCIceCandidate) => RTCIceCandidateInit} announce Converts that candidate.
 * @returns {Promise<Outcome>}
 */
async function call(turn, peerConfiguration, peerType, announce) {
  const caller = new RTCPeerConnection({ iceServers: [turn], iceTransportPolicy: 'relay' });
  const peer = new RTCPeerConnection(peerConfiguration);
  try {
    /** @type {number | null} */
    let errorCode = null;
    for (const end of [caller, peer]) {
      end.addEventListener('icecandidateerror', (event) => {
        // Browsers use the codes from 700 for their own errors.
        if (event.errorCode >= 300 && event.errorCode < 700) errorCode = event.errorCode;
      });
    }

    const channel = caller.createDataChannel('test');
    channel.addEventListener('open', () => channel.send('hello'));
    const delivered = new Promise((resolve) => {
      peer.addEventListener('datachannel', (event) => event.channel.addEventListener('message', () => resolve(true)));
    });

    const gathering = Promise.all([firstCandidate(caller, 'relay'), firstCandidate(peer, peerType)]);
    await exchangeDescriptions(caller, peer);
    const [ofCaller, ofPeer] = await gathering;

    const outcome = { relayed: ofCaller?.address ?? null, peer: ofPeer?.address ?? null, errorCode };
    if (!ofCaller || !ofPeer) return { ...outcome, isConnected: false };

    await caller.addIceCandidate(announce(ofPeer));
    await peer.addIceCandidate(ofCaller);
    return { ...outcome, isConnected: await Promise.race([delivered, after(CONNECT_TIMEOUT_MS, false)]) };
  } finally {
    caller.close();
    peer.close();
  }
}

/**
 * Exchanges descriptions that contain no candidates.
 * @param {RTCPeerConnection} caller
 * @param {RTCPeerConnection} peer
 */
async function exchangeDescriptions(caller, peer) {
  const offer = await caller.createOffer();
  await caller.setLocalDescription(offer);
  await peer.setRemoteDescription(offer);

  const answer = await peer.createAnswer();
  await peer.setLocalDescription(answer);
  await caller.setRemoteDescription(answer);
}

/**
 * @param {RTCPeerConnection} connection
 * @param {RTCIceCandidateType} type
 * @returns {Promise<RTCIceCandidate | null>}
 */
function firstCandidate(connection, type) {
  /** @type {Promise<RTCIceCandidate | null>} */
  const found = new Promise((resolve) => {
    connection.addEventListener('icecandidate', ({ candidate }) => {
      if (candidate === null || candidate.type === type) resolve(candidate);
    });
  });
  return Promise.race([found, after(GATHER_TIMEOUT_MS, null)]);
}

/**
 * @template T
 * @param {number} delayMs
 * @param {T} value
 * @returns {Promise<T>}
 */
function after(delayMs, value) {
  return new Promise((resolve) => { setTimeout(resolve, delayMs, value); });
}
