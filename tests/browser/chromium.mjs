// @ts-check
// Controls Chromium using the DevTools protocol over a pipe.

import { join } from 'node:path';

import { Remote, spawnBrowser, trust } from './tab.mjs';

const FLAGS = [
  '--headless',
  '--no-sandbox',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-dev-shm-usage',
  '--disable-extensions',
  '--disable-gpu',
  '--disable-quic',
  '--disable-sync',
  '--remote-debugging-pipe',
];

/** These features send multicast queries, or spend CPU time on a user interface that nobody sees. */
const DISABLED_FEATURES = ['MediaRouter', 'InitialWebUI', 'WebUIOmniboxPopup', 'WebUIOmniboxAimPopup'];

/**
 * @param {import('./tab.mjs').Settings} settings
 * @returns {Promise<import('./tab.mjs').Tab>}
 */
export async function startChromium(settings) {
  const remote = launch(settings);
  const { targetId } = await remote.call('Target.createTarget', { url: 'about:blank' });
  const { sessionId } = await remote.call('Target.attachToTarget', { targetId, flatten: true });
  /** @param {string} method */
  const call = (method, parameters = {}) => remote.call(method, parameters, sessionId);

  /** @param {{ value?: unknown, description?: string }} object */
  const describe = (object) => object.value ?? object.description;
  remote.handlers = {
    'Log.entryAdded': ({ entry }) => console.error(entry.text, entry.url ?? ''),
    'Runtime.consoleAPICalled': ({ args }) => console.error(args.map(describe).join(' ')),
    'Runtime.exceptionThrown': ({ exceptionDetails: { text, exception } }) =>
      console.error(text, describe(exception ?? {})),
  };
  await Promise.all(['Log', 'Page', 'Runtime'].map((domain) => call(`${domain}.enable`)));

  return {
    async navigate(url) {
      const loaded = new Promise((resolve) => (remote.handlers['Page.loadEventFired'] = resolve));
      const { errorText } = await call('Page.navigate', { url });
      if (errorText) throw new Error(`failed to load ${url}: ${errorText}`);
      await loaded;
    },
    async evaluate(expression) {
      const { result, exceptionDetails } = await call('Runtime.evaluate', { expression, awaitPromise: true });
      if (exceptionDetails) throw new Error(result.description);
      return result.value;
    },
    async hide() {
      await remote.call('Target.createTarget', { url: 'about:blank' });
    },
    async setFrozen(isFrozen) {
      await call('Page.setWebLifecycleState', { state: isFrozen ? 'frozen' : 'active' });
    },
    async setOffline(offline) {
      const unlimited = { latency: 0, downloadThroughput: -1, uploadThroughput: -1 };
      await call('Network.enable');
      await call('Network.emulateNetworkConditions', { offline, ...unlimited });
    },
    screenshot: async () => (await call('Page.captureScreenshot')).data,
  };
}

/** @param {import('./tab.mjs').Settings} settings */
function launch({ profile, authorities, proxy, proxyExceptions, usesMdns }) {
  trust(join(profile, '.pki/nssdb'), authorities);
  const disabled = [...DISABLED_FEATURES, ...(usesMdns ? [] : ['WebRtcHideLocalIpsWithMdns'])];
  const flags = [
    `--user-data-dir=${profile}`,
    `--proxy-server=${proxy.host}`,
    `--proxy-bypass-list=${proxyExceptions.join(';')}`,
    `--disable-features=${disabled.join(',')}`,
    ...(usesMdns ? [] : ['--allow-loopback-in-peer-connection']),
  ];
  const { child } = spawnBrowser(['chromium', ...FLAGS, ...flags, 'about:blank'], profile);

  const [input, output] = /** @type {import('node:stream').Duplex[]} */ (child.stdio.slice(3));
  const remote = new Remote((message) => input.write(`${message}\0`));
  let incomplete = '';
  output.setEncoding('utf8').on('data', (chunk) => {
    const messages = (incomplete + chunk).split('\0');
    incomplete = messages.pop() ?? '';
    for (const message of messages) remote.receive(message);
  });
  return remote;
}
