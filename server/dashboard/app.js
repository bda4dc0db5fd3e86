// The frame around the pages: sign-in, navigation, state of the connection to the server, and theme.
//
// The dashboard has no interface of its own: it reads and changes by REST, as the commands do, and loads nothing from other servers.

import { shareToken, token } from './api.js';
import { closeDialog, notify } from './dialog.js';
import { count, h, set, span, state } from './dom.js';
import { events } from './pages/events.js';
import { members } from './pages/members.js';
import { node } from './pages/node.js';
import { nodes } from './pages/nodes.js';
import { overview } from './pages/overview.js';
import { between, paths } from './pages/paths.js';
import { MAX_LISTED, Store } from './store.js';

const THEMES = ['auto', 'light', 'dark'];
/**
 * The route, the name and the page of each tab, by group. A page is a function of the store and the parameters of its route. It returns its title,
 * its element, and optionally `show` to update it, `theme`, called after a change of the theme, and `end`, called when it is left.
 * `lists` names the store's lists that it shows, and `beyond` says what it has in spite of their limits.
 */
const GROUPS = {
  Network: [['', 'Overview', overview], ['nodes', 'Nodes', nodes], ['rooms', 'Rooms', onDemand('rooms')], ['paths', 'Paths', paths], ['latency', 'Latency', onDemand('latency')]],
  Service: [['servers', 'Servers and seeds', onDemand('servers')], ['relay', 'Relay', onDemand('relay')], ['events', 'Events', events]],
  Security: [['tokens', 'Tokens', onDemand('tokens')], ['access', 'Access', onDemand('access')], ['audit', 'Audit', onDemand('audit')]],
  'Add-ons': [['members', 'Members', members], ['logs', 'Logs', onDemand('logs')], ['published', 'Published', onDemand('published')]],
};
const TABS = Object.values(GROUPS).flat();
const room = onDemand('rooms', 'room');
const deadLetters = onDemand('logs', 'deadLetters');

const by = (id) => document.getElementById(id);
const [main, tabs, link, leave, cluster, choice, theme] = ['main', 'tabs', 'link', 'leave', 'cluster', 'cluster-choice', 'theme'].map(by);
const menu = by('menu');
const store = new Store();
let view = null;
let shown = null;

// Routes.

function route() {
  // Bookmarks may have the former route of the seeds.
  return location.hash.replace(/^#\/?/, '').replace(/^seeds\/?$/, 'servers').split('/').filter(Boolean).map((word) => { try { return decodeURIComponent(word); } catch { return word; } });
}

function page([first = '', ...rest]) {
  if (first === 'nodes' && rest.length === 1) return node;
  if (first === 'rooms' && rest.length === 1) return room;
  if (first === 'logs' && rest.length === 2) return deadLetters;
  if (first === 'paths' && rest.length === 2) return between;
  return rest.length === 0 ? TABS.find(([name]) => name === first)?.[2] : undefined;
}

/** A page whose module is loaded when it is first opened. */
function onDemand(name, exported = name) {
  let loaded = null;
  return (...args) => {
    if (loaded) return loaded(...args);
    const heading = h('h1', { class: 'loading' }, 'Loading…');
    import(`./pages/${name}.js`).then((module) => {
      loaded = module[exported];
      if (!heading.isConnected) return;
      shown = null;
      draw();
    }, () => set(heading, 'Failed to load this page. Reload to try again.'));
    return { title: 'Loading', element: heading };
  };
}

/** Shows the page of the address with the current state. */
function draw() {
  const words = route();
  const key = !isSecureContext ? 'not encrypted' : !token.get() ? 'sign in' : !store.loaded ? 'loading' : `${store.role} ${store.cluster?.name} ${words.join('/')}`;
  if (key !== shown) {
    // The focus moves only if the operator has chosen another page.
    const moved = shown !== null && shown !== 'loading' && key !== 'loading';
    closeDialog();
    view?.end?.();
    shown = key;
    view = open(key, words);
    main.setAttribute('aria-busy', String(key === 'loading'));
    set(main, view.element);
    if (moved) { main.focus({ preventScroll: true }); scrollTo(0, 0); }
  }
  view.show?.();
  frame(words[0] ?? '');
}

function open(key, words) {
  if (key === 'not encrypted') return unencrypted();
  if (key === 'sign in') return signIn();
  if (key === 'loading') return { title: 'Loading', element: [], show: waiting };
  if (!store.cluster) return { title: 'No clusters', element: h('p', { class: 'empty' }, 'This server does not have any clusters yet.') };
  const found = page(words);
  if (found) return found(store, words.slice(1));
  return { title: 'Not found', element: [h('h1', {}, 'Page not found'), h('p', {}, h('a', { href: '#/' }, 'Go to the overview'))] };
}

function waiting() {
  set(main, h('div', { class: 'loading' }, h('h1', {}, store.link === 'away' ? 'The server is not responding' : 'Loading…'), h('p', {}, store.reason)));
}

function frame(first) {
  const title = typeof view.title === 'function' ? view.title() : view.title;
  document.title = `${title} · Meetpoint`;
  const inside = isSecureContext && token.get() !== null;
  tabs.hidden = leave.hidden = !inside;
  for (const [at, tab] of tabs.querySelectorAll('a').entries()) {
    if (TABS[at][0] !== first) tab.removeAttribute('aria-current');
    else tab.setAttribute('aria-current', 'page');
  }
  const cut = inside && store.loaded ? (view.lists ?? []).filter((list) => store.isCut(list)) : [];
  by('cut').hidden = cut.length === 0;
  by('cut').textContent = `Lists and totals on this page include only the first ${cut.map((list) => `${count(MAX_LISTED[list])} ${list === 'sessions' ? 'allocations' : list}`).join(' and ')}. ${view.beyond ?? ''}`;
  by('role').textContent = inside && store.loaded ? store.role ?? '' : '';
  const names = store.clusters.map((one) => one.name);
  cluster.hidden = !inside || names.length < 2;
  if (names.join() !== [...choice.options].map((option) => option.value).join()) set(choice, names.map((name) => h('option', { value: name }, name)));
  choice.value = store.cluster?.name ?? '';
  if (store.status) by('version').textContent = `Meetpoint ${store.status.version}`;
  connection(inside);
}

let said = '';
/** Shows the state of the connection, and counts down to the next attempt. */
function connection(inside) {
  const left = Math.max(0, Math.ceil((store.retryAt - Date.now()) / 1000));
  const reason = store.reason || (store.link === 'live' ? store.failure : '');
  const words = inside ? `${store.link} ${reason}` : '';
  if (words === said) {
    const counting = link.querySelector('.left');
    if (counting) counting.textContent = span(left);
    return;
  }
  said = words;
  if (!inside) set(link);
  else if (store.link === 'live') set(link, reason ? state('warn', `Degraded: ${reason}`) : state('good', 'Live'));
  // Hidden from screen readers, which would read the number out each second.
  else if (store.link === 'away') {
    set(link, state('bad', reason ? `Disconnected: ${reason}` : `The server is not responding.${location.protocol === 'https:' ? ' If its certificate has changed, reload this page.' : ''}`), h('span', { 'aria-hidden': 'true' }, 'Retrying in ', h('span', { class: 'left num' }, span(left))),
      h('button', { type: 'button', class: 'quiet', onclick: () => store.tryNow() }, 'Retry now'));
  } else set(link, state('idle', 'Connecting…'));
}

// Signing in.

/**
 * Leads to HTTPS before a token is typed. Only the browser knows whether the way to it is encrypted: proxies that end TLS, and tunnels to
 * this machine, look like plain HTTP to the server.
 */
function unencrypted() {
  const there = (port) => `https://${location.hostname}${port && `:${port}`}/`;
  // The port that answered plain HTTP answers TLS too. At port 80 it is more often a proxy, which has another port for TLS.
  const link = (port, attributes) => h('a', { href: there(port) + location.hash, ...attributes }, there(port));
  const element = h('section', { class: 'card narrow', 'aria-label': 'Insecure connection' }, h('header', {}, h('h1', {}, 'This connection is not secure')), h('div', { class: 'body' },
    h('p', {}, 'A token entered on this page could be intercepted. Sign in over HTTPS instead:'),
    h('p', {}, link(location.port, { class: 'main' })),
    !location.port && h('p', { class: 'soft' }, 'If that link does not work and the server is not behind a proxy, try ', link(80)),
    h('p', { class: 'soft' }, 'If the server uses a self-signed certificate, your browser will show a warning. Before you continue, check that the certificate’s SHA-256 fingerprint matches the one that ', h('code', {}, 'meetpoint serve'), ' printed at startup. It also appears in the server log as ', h('code', {}, 'certificate_sha256'), '.'),
    h('p', { class: 'soft' }, 'If the server is behind a proxy without TLS, use an SSH tunnel: run ', h('code', {}, 'ssh -L 8080:127.0.0.1:8080 SERVER'), ', then open ', h('code', {}, 'http://localhost:8080/'), '.')));
  return { title: 'Insecure connection', element };
}

function signIn() {
  const input = h('input', { type: 'password', id: 'token', name: 'token', autocomplete: 'off', spellcheck: 'false', required: true, 'aria-describedby': 'token-help' });
  const wrong = h('p', { class: 'wrong', role: 'alert' }, store.link === 'refused' ? `Sign-in failed: ${store.reason}.` : '');
  const form = h('form', { class: 'body', onsubmit: (event) => {
    event.preventDefault();
    const text = input.value.trim();
    // Other characters are not allowed in a header.
    if (!/^[\x21-\x7e]+$/.test(text)) { wrong.textContent = 'Invalid token. Tokens contain only ASCII letters, digits and punctuation, with no spaces.'; return; }
    if (text.startsWith('mpj1')) { wrong.textContent = 'This is a join token, which only nodes can use. Sign in with the admin token or the viewer token.'; return; }
    token.set(text);
    tellTabs();
    begin();
  } },
  h('p', { class: 'soft', id: 'token-help' }, 'Use the admin token to make changes, or the viewer token for read-only access. You can find them in the ', h('code', {}, 'admin-token'), ' and ', h('code', {}, 'viewer-token'), ' files in the server’s data directory (', h('code', {}, 'meetpoint-data'), ' by default, ', h('code', {}, '/var/lib/meetpoint'), ' with systemd, or ', h('code', {}, '/data/meetpoint-data'), ' in a container). You stay signed in until you sign out or close all dashboard tabs.'),
  h('label', { class: 'field' }, h('span', {}, 'Access token'), input), wrong, h('div', {}, h('button', { type: 'submit', class: 'main' }, 'Sign in')));
  return { title: 'Sign in', element: h('section', { class: 'card narrow', 'aria-label': 'Sign in' }, h('header', {}, h('h1', {}, 'Meetpoint dashboard')), form), show() {} };
}

function begin(wanted) {
  shown = null;
  store.start(wanted ?? sessionStorage.getItem('meetpoint-cluster') ?? undefined);
  draw();
}

function signOut() {
  notify(null);
  token.clear();
  store.stop();
  Object.assign(store, { loaded: false, link: 'connecting', clusters: [] });
  draw();
}

leave.addEventListener('click', () => { signOut(); tellTabs(); });
choice.addEventListener('change', () => {
  sessionStorage.setItem('meetpoint-cluster', choice.value);
  location.hash = '#/';
  begin(choice.value);
});

// The tabs. On a phone they are behind a button.

tabs.append(...Object.entries(GROUPS).map(([group, pages]) => h('div', { role: 'group', 'aria-label': group },
  h('span', { 'aria-hidden': 'true' }, group), pages.map(([name, words]) => h('a', { href: `#/${name}`, onclick: closeMenu }, words)))));
menu.addEventListener('click', () => { menu.ariaExpanded = String(menu.ariaExpanded !== 'true'); });
tabs.addEventListener('keydown', ({ key }) => { if (key === 'Escape') closeMenu(); });

function closeMenu() {
  menu.ariaExpanded = 'false';
  menu.focus();
}

// Light and dark.

function paint(wanted) {
  if (wanted === 'auto') delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = wanted;
  theme.textContent = { auto: 'Theme: Auto', light: 'Theme: Light', dark: 'Theme: Dark' }[wanted];
  view?.theme?.();
}

const chosen = () => { const held = localStorage.getItem('meetpoint-theme'); return THEMES.includes(held) ? held : 'auto'; };
theme.addEventListener('click', () => {
  const next = THEMES[(THEMES.indexOf(chosen()) + 1) % THEMES.length];
  localStorage.setItem('meetpoint-theme', next);
  paint(next);
});
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => view?.theme?.());

// The fragment of the address selects the page, so this link only moves the focus.
by('skip').addEventListener('click', (event) => { event.preventDefault(); main.focus(); });
addEventListener('hashchange', draw);
// A machine that has slept, or was in another network, shows the present state at once.
addEventListener('online', () => store.wake());
document.addEventListener('visibilitychange', () => (document.hidden ? store.rest() : store.wake()));
// A page in the browser's back/forward cache must not hold a connection.
addEventListener('pagehide', () => store.stop());
addEventListener('pageshow', (event) => { if (event.persisted && token.get()) begin(); });
store.listen(draw);
setInterval(() => { if (store.link === 'away') connection(true); }, 500);
paint(chosen());
// A token that was typed into an earlier, unencrypted page is not sent again.
if (!isSecureContext) token.clear();
const tellTabs = isSecureContext && shareToken((given) => {
  if (!given) { signOut(); return; }
  token.set(given);
  begin();
});
if (token.get()) begin();
else draw();
