// @ts-check
// The chat's networking. The page enters a room, and dials the `chat` service of every member.

/** @import { Listener, RoomMember, Stream } from '/meetpoint/index.js' */
import { MeetpointError, join } from '/meetpoint/index.js';

import { MAX_FILE_BYTES, decodeFile, decodeMessages, encodeFile, encodeMessage } from './format.js';
import * as view from './view.js';

const REDIAL_DELAY_MS = 1000;
const REFRESH_INTERVAL_MS = 500;

/** @type {Map<string, { member: RoomMember, stream?: Stream, writer?: WritableStreamDefaultWriter }>} */
const peers = new Map();

const node = await join({
  server: await fetchText('/server'),
  pass: fetchPass,
  // The example has no certificate. Use an https:// server in production.
  insecureHttp: true,
});

serve(node.listen('chat'), receiveMessages);
serve(node.listen('file'), receiveFile);
const room = await node.room('lobby');

view.enable(sendMessage, sendFile);
setInterval(() => view.showPeers([...peers.values()]), REFRESH_INTERVAL_MS);
watchServer();
watchRoom();

async function watchServer() {
  for await (const event of node.events()) {
    if (event.type === 'joined') view.showStatus('online');
    if (event.type === 'disconnected') view.showStatus('reconnecting');
    if (event.type === 'rejected') view.showNotice(`${event.hint}. Reload the page to join again.`);
  }
  view.showStatus('offline');
}

async function watchRoom() {
  for await (const { type, member } of room) {
    if (type === 'left') {
      peers.get(member.id)?.stream?.abort();
      peers.delete(member.id);
      view.showNotice(`${view.nameOf(member)} left`);
    } else if (!peers.has(member.id)) {
      view.showNotice(`${view.nameOf(member)} is here`);
      stayConnected(member);
    }
  }
}

/**
 * Keeps a stream to a member open. It survives path changes, but not a long time offline.
 *
 * @param {RoomMember} member
 */
async function stayConnected(member) {
  const peer = { member };
  peers.set(member.id, peer);

  while (peers.get(member.id) === peer) {
    try {
      const stream = await node.dial(member, 'chat');
      Object.assign(peer, { stream, writer: stream.writable.getWriter() });
      await receiveMessages(stream).finally(() => stream.abort());
    } catch (error) {
      if (error instanceof MeetpointError && error.kind === 'node_ended') peers.clear();
      console.warn(error);
    }
    await new Promise((resolve) => setTimeout(resolve, REDIAL_DELAY_MS));
  }
}

/**
 * @param {Listener} listener
 * @param {(stream: Stream) => Promise<void>} handle
 */
async function serve(listener, handle) {
  for await (const stream of listener) {
    handle(stream).catch(console.warn).finally(() => stream.close());
  }
}

/** @param {Stream} stream */
function receiveMessages({ peer, readable }) {
  return decodeMessages(readable, (text) => view.showMessage(peer, text));
}

/** @param {Stream} stream */
async function receiveFile({ peer, readable }) {
  view.showFile(peer, await decodeFile(readable));
}

/** @param {string} text */
function sendMessage(text) {
  view.showMessage(null, text);

  for (const { member, writer } of peers.values()) {
    const report = () => view.showNotice(`${view.nameOf(member)} is not connected, and missed that message`);
    if (writer) writer.write(encodeMessage(text)).catch(report);
    else report();
  }
}

/**
 * Each file gets its own stream, so that messages do not have to wait for it.
 *
 * @param {File} file
 */
function sendFile(file) {
  if (file.size > MAX_FILE_BYTES) return view.showNotice(`${file.name} is larger than ${MAX_FILE_BYTES / 1e6} MB`);
  view.showFile(null, file);

  room.members.forEach(async (member) => {
    try {
      const stream = await node.dial(member, 'file');
      await encodeFile(file).pipeTo(stream.writable);

      // The peer closes its side once it has the whole file.
      await stream.readable.pipeTo(new WritableStream());
    } catch (error) {
      view.showNotice(`Failed to send ${file.name} to ${view.nameOf(member)}: ${error}`);
    }
  });
}

/** @param {string} id */
async function fetchPass(id) {
  const pass = await fetchText(`/pass/${id}`);
  const claims = JSON.parse(atob(pass.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')));
  view.showUser(claims.sub);
  return pass;
}

/** @param {string} path */
async function fetchText(path) {
  const response = await fetch(path);
  if (!response.ok) throw new Error(`${path} returned status ${response.status}`);
  return response.text();
}
