// @ts-check
// The chat's user interface. Text from peers is only ever inserted as text, and never as markup.

/** @import { RoomMember } from '/meetpoint/index.js' */
/** @import { Paths } from './paths.js' */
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

/**
 * @param {RoomMember[]} members
 * @param {Paths} paths
 */
export function showPeers(members, paths) {
  const rows = members.map((member) => {
    const path = paths.get(member);
    const kind = path?.kind ?? 'unknown';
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
 * Adds a file to the log, possibly before its contents have arrived.
 *
 * @param {Sender | null} sender
 * @param {{ name: string, size: number }} file
 */
export function showFile(sender, { name, size }) {
  const link = element('a', 'file', name);
  const transfers = element('span', 'transfers');
  const amount = size < 1e6 ? `${Math.ceil(size / 1e3)} kB` : `${(size / 1e6).toFixed(1)} MB`;
  showMessage(sender, link, ` (${amount})`, transfers);

  return {
    /**
     * Turns the name into a download link.
     *
     * @param {Blob} contents
     */
    offer(contents) {
      if (!link.isConnected) return;

      // With this type, a file that contains HTML cannot run as a page of this origin.
      const url = URL.createObjectURL(new Blob([contents], { type: 'application/octet-stream' }));
      Object.assign(link, { href: url, download: name });
      if (/\.(gif|jpe?g|png|webp)$/i.test(name)) link.prepend(Object.assign(new Image(), { src: url, alt: '' }));
      scrollToEnd();
    },

    /**
     * Runs a transfer, and shows its progress or its failure.
     *
     * @param {string} label
     * @param {(onProgress: (percent: number) => void) => Promise<void>} transfer
     */
    async track(label, transfer) {
      const bar = Object.assign(document.createElement('progress'), { max: 100, value: 0 });
      const status = element('span', 'percent', '0%');
      transfers.append(element('label', 'transfer', element('span', 'label', label), bar, status));
      scrollToEnd();

      try {
        await transfer((percent) => {
          bar.value = percent;
          status.textContent = `${percent}%`;
        });
      } catch (error) {
        status.textContent = 'failed';
        showNotice(`Failed to transfer ${name}: ${error instanceof Error ? error.message : error}`);
      }
    },
  };
}

function scrollToEnd() {
  byId('log').scrollTop = byId('log').scrollHeight;
}

/** @param {HTMLElement} entry */
function append(entry) {
  const log = byId('log');
  log.append(entry);
  scrollToEnd();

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
