// @ts-check
// The chat's user interface. Text from peers is only ever inserted as text, and never as markup.

/** @import { RoomMember, Stream } from '/meetpoint/index.js' */
/** @typedef {Pick<RoomMember, 'id' | 'name' | 'owner'>} Sender */

/** Older entries are removed from the log, together with their files. */
const MAX_ENTRIES = 200;

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

addEventListener('unhandledrejection', ({ reason }) => showNotice(String(reason)));
addEventListener('error', ({ error }) => {
  showStatus('offline');
  showNotice(String(error));
});

/**
 * @param {(text: string) => void} onMessage
 * @param {(file: File) => void} onFile
 */
export function enable(onMessage, onFile) {
  const text = /** @type {HTMLInputElement} */ (byId('text'));
  const picker = /** @type {HTMLInputElement} */ (byId('file'));

  byId('compose').addEventListener('submit', (event) => {
    event.preventDefault();
    if (text.value.trim()) onMessage(text.value);
    text.value = '';
  });

  byId('attach').addEventListener('click', () => picker.click());
  picker.addEventListener('change', () => {
    for (const file of picker.files ?? []) onFile(file);
    picker.value = '';
  });

  addEventListener('dragover', (event) => event.preventDefault());
  addEventListener('drop', (event) => {
    event.preventDefault();
    for (const file of event.dataTransfer?.files ?? []) onFile(file);
  });

  byId('controls').removeAttribute('disabled');
  text.focus();
}

/** @param {Sender} sender */
export function nameOf({ owner, name }) {
  return owner ?? name;
}

/** @param {string} name */
export function showUser(name) {
  byId('user').textContent = name;
}

/** @param {'online' | 'reconnecting' | 'offline'} status */
export function showStatus(status) {
  Object.assign(byId('status'), { className: `badge ${status}`, textContent: status });
}

/** @param {{ member: RoomMember, stream?: Stream }[]} peers */
export function showPeers(peers) {
  const rows = peers.map(({ member, stream }) => {
    const path = stream && !stream.closeReason ? stream.path : null;
    const kind = path?.kind ?? 'connecting';
    return element('li', 'peer',
      avatar(member),
      element('strong', 'name', nameOf(member)),
      element('span', `badge ${kind}`, kind),
      element('small', 'kind', member.tags.includes('bot') ? 'Native node' : 'Browser'),
      element('small', 'rtt', path ? `${path.rtt.toFixed(1)} ms` : ''));
  });
  byId('peers').replaceChildren(...rows);
}

/** @param {string} text */
export function showNotice(text) {
  append(element('div', 'notice', text));
}

/**
 * @param {Sender | null} sender The peer, or null for this page.
 * @param {...(string | Node)} content
 */
export function showMessage(sender, ...content) {
  const author = sender ? [avatar(sender), element('small', 'name', nameOf(sender))] : [];
  append(element('div', sender ? 'message' : 'message own', ...author, element('p', 'bubble', ...content)));
}

/**
 * @param {Sender | null} sender
 * @param {File} file
 */
export function showFile(sender, file) {
  // With this type, a file that contains HTML cannot run as a page of this origin.
  const url = URL.createObjectURL(new Blob([file], { type: 'application/octet-stream' }));
  const link = Object.assign(element('a', 'file', file.name), { href: url, download: file.name });
  if (/\.(gif|jpe?g|png|webp)$/i.test(file.name)) link.prepend(Object.assign(new Image(), { src: url, alt: '' }));

  const size = file.size < 1e6 ? `${Math.ceil(file.size / 1e3)} kB` : `${(file.size / 1e6).toFixed(1)} MB`;
  showMessage(sender, link, ` (${size})`);
}

/** @param {HTMLElement} entry */
function append(entry) {
  const log = byId('log');
  log.append(entry);
  log.scrollTop = log.scrollHeight;

  if (log.children.length > MAX_ENTRIES) {
    const [oldest] = log.children;
    for (const link of oldest.querySelectorAll('a')) URL.revokeObjectURL(link.href);
    oldest.remove();
  }
}

/** @param {Sender} sender */
function avatar(sender) {
  const circle = element('span', 'avatar', nameOf(sender)[0].toUpperCase());
  circle.style.background = `oklch(0.52 0.14 ${parseInt(sender.id.slice(0, 4), 36) % 360})`;
  circle.ariaHidden = 'true';
  return circle;
}

/**
 * @param {string} tag
 * @param {string} className
 * @param {...(string | Node)} children
 */
function element(tag, className, ...children) {
  const created = Object.assign(document.createElement(tag), { className });
  created.append(...children);
  return created;
}
