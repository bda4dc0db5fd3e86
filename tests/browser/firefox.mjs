// @ts-check
// Controls Firefox using WebDriver BiDi.

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { Remote, signalBrowser, spawnBrowser, trust } from './tab.mjs';

/** These turn off background work, in addition to the defaults of a remotely controlled Firefox. */
const PREFERENCES = {
  'browser.newtab.preload': false,
  'browser.newtabpage.enabled': false,
  'browser.startup.page': 0,
  'dom.ipc.processPrelaunch.enabled': false,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'network.dns.disablePrefetch': true,
  'network.proxy.allow_bypass': false,
  'network.proxy.failover_direct': false,
  'network.trr.mode': 5,
};

/**
 * @param {import('./tab.mjs').Settings} settings
 * @returns {Promise<import('./tab.mjs').Tab>}
 */
export async function startFirefox(settings) {
  const remote = await launch(settings);
  remote.handlers['log.entryAdded'] = ({ text }) => console.error(text);
  await remote.call('session.new', { capabilities: {} });
  await remote.call('session.subscribe', { events: ['log.entryAdded'] });
  const { contexts: [{ context }] } = await remote.call('browsingContext.getTree', {});

  return {
    async navigate(url) {
      await remote.call('browsingContext.navigate', { context, url, wait: 'complete' });
    },
    async evaluate(expression) {
      const parameters = { expression, target: { context }, awaitPromise: true };
      const { result, exceptionDetails } = await remote.call('script.evaluate', parameters);
      if (exceptionDetails) throw new Error(exceptionDetails.text);
      return result.value;
    },
    async hide() {
      await remote.call('browsingContext.create', { type: 'tab' });
    },
    // Firefox cannot freeze a tab, so this suspends the whole browser, as a phone does.
    async setFrozen(isFrozen) {
      signalBrowser(isFrozen ? 'SIGSTOP' : 'SIGCONT');
    },
    async setOffline(isOffline) {
      const networkConditions = isOffline ? { type: 'offline' } : null;
      await remote.call('emulation.setNetworkConditions', { networkConditions, contexts: [context] });
    },
    screenshot: async () => (await remote.call('browsingContext.captureScreenshot', { context })).data,
  };
}

/** @param {import('./tab.mjs').Settings} settings */
async function launch({ profile, authorities, proxy, proxyExceptions, usesMdns }) {
  trust(profile, authorities);
  const preferences = Object.entries({
    ...PREFERENCES,
    'media.peerconnection.ice.loopback': !usesMdns,
    'media.peerconnection.ice.obfuscate_host_addresses': usesMdns,
    'network.proxy.type': 1,
    'network.proxy.http': proxy.hostname,
    'network.proxy.http_port': Number(proxy.port),
    'network.proxy.ssl': proxy.hostname,
    'network.proxy.ssl_port': Number(proxy.port),
    // Firefox ignores an IPv6 prefix without brackets.
    'network.proxy.no_proxies_on': proxyExceptions.map((host) => host.replace(/^.*::/, '[$&]')).join(','),
  });
  const lines = preferences.map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
  writeFileSync(join(profile, 'user.js'), lines.join(''));

  const flags = ['--headless', '--no-remote', '--profile', profile, '--remote-debugging-port=0'];
  const { log } = spawnBrowser(['firefox-esr', ...flags, 'about:blank'], profile);
  const endpoint = await new Promise((resolve) => {
    log.on('line', (line) => {
      const match = /WebDriver BiDi listening on (\S+)/.exec(line);
      if (match) resolve(match[1]);
    });
  });

  const socket = new WebSocket(`${endpoint}/session`);
  const remote = new Remote((message) => socket.send(message));
  socket.addEventListener('message', ({ data }) => remote.receive(data));
  await once(socket, 'open');
  return remote;
}
