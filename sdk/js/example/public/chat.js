// @ts-check
// The chat's networking. The page enters a room, and exchanges messages on its `chat` channel.

import { join } from '/meetpoint/index.js';

import { receiveFiles, sendFile } from './files.js';
import { Paths } from './paths.js';
import * as view from './view.js';

const MAX_SHOWN_CHARACTERS = 2000;
const REFRESH_INTERVAL_MS = 500;

const node = await join({
  server: await fetchText('/server'),
  pass: fetchPass,
  // The example has no certificate. Use an https:// server in production.
  insecureHttp: true,
});

const files = node.protocol('file');
const paths = new Paths(node.protocol('path'));
const room = await node.room('lobby');
const chat = room.channel('chat');

view.enable(sendMessage, (file) => sendFile(files, room.members, file));
setInterval(() => view.showPeers(room.members, paths), REFRESH_INTERVAL_MS);
reportMissedMessages();
watchServer();
Promise.all([receiveMessages(), receiveFiles(files), watchRoom()]).catch((error) => {
  view.showNotice(`${error.message}. Reload the page to join again.`);
});

/** @param {string} text */
async function sendMessage(text) {
  view.showMessage(null, text);
  await chat.broadcast(text);
}

async function receiveMessages() {
  for await (const { from, data } of chat) {
    if (typeof data === 'string') view.showMessage(from, data.slice(0, MAX_SHOWN_CHARACTERS));
    paths.watch(from);
  }
}

async function reportMissedMessages() {
  for await (const { member, count, reason } of chat.missed()) {
    view.showNotice(`${view.nameOf(member)} may have missed ${count} of your messages (${reason})`);
  }
}

async function watchRoom() {
  for await (const { type, member } of room) {
    view.showNotice(`${view.nameOf(member)} ${type === 'joined' ? 'is here' : 'left'}`);
    if (type === 'joined') paths.watch(member);
  }
}

async function watchServer() {
  for await (const event of node.events()) {
    if (event.type === 'joined') view.showStatus('online');
    if (event.type === 'disconnected') view.showStatus('reconnecting');
  }
  view.showStatus('offline');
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
