#!/usr/bin/env node
// @ts-check
// Runs a page in a headless browser. README.md describes the options.

import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

import { startChromium } from './chromium.mjs';
import { startFirefox } from './firefox.mjs';
import { serveFiles } from './site.mjs';
import { killBrowser } from './tab.mjs';

/** The lab's addresses and the names that are reserved for tests. Loopback is always reachable. */
const LAB_HOSTS = ['10.0.0.0/8', '20.0.0.0/24', '64:ff9b::/96', '.test', '.example.org'];

const DEFAULT_PACKAGE = fileURLToPath(new URL('../../target/npm/meetpoint', import.meta.url));

const { values: options, positionals: [target] } = parseArgs({
  allowPositionals: true,
  options: {
    browser: { type: 'string', default: 'chromium' },
    ca: { type: 'string', multiple: true, default: [] },
    control: { type: 'string' },
    eval: { type: 'string', multiple: true, default: [] },
    mdns: { type: 'boolean', default: false },
    mount: { type: 'string', multiple: true, default: [] },
    package: { type: 'string', default: process.env.MEETPOINT_NPM_PACKAGE ?? DEFAULT_PACKAGE },
    port: { type: 'string', default: '0' },
    proxy: { type: 'string' },
    timeout: { type: 'string', default: '900' },
  },
});

/**
 * @param {unknown} reason
 * @returns {never}
 */
function fail(reason) {
  console.error(reason instanceof Error ? reason.message : reason);
  process.exit(1);
}

/** Starts the web server and the browser. Returns the tab and the URL of the page. */
async function start() {
  const launch = { chromium: startChromium, firefox: startFirefox }[options.browser];
  if (!launch) fail(`unknown browser "${options.browser}": use chromium or firefox`);

  const profile = mkdtempSync(join(tmpdir(), 'browser-'));
  process.on('exit', () => {
    killBrowser();
    rmSync(profile, { recursive: true, force: true, maxRetries: 10 });
  });

  const mounts = options.mount.map((mount) => mount.split('='));
  if (script) mounts.push(['/', dirname(resolve(script))]);
  const port = await serveFiles(Number(options.port), options.package, mounts);

  // The web server rejects proxy requests, so the browser's own services cannot reach the internet.
  const tab = await launch({
    profile,
    authorities: options.ca,
    proxy: new URL(options.proxy ?? `http://127.0.0.1:${port}`),
    proxyExceptions: options.proxy ? [] : LAB_HOSTS,
    usesMdns: options.mdns,
  });
  return { tab, url: target && !script ? target : `http://localhost:${port}/` };
}

/**
 * Evaluates an expression, which may use `await`, and returns its value as JSON.
 *
 * @param {string} expression
 */
async function evaluate(expression) {
  const outcome = await tab.evaluate(`(async () => (${expression}\n))().then(
    (value) => JSON.stringify({ value: value ?? null }),
    (error) => JSON.stringify({ error: error + '\\n' + (error?.stack ?? '') }))`);

  const { value, error } = JSON.parse(outcome);
  if (error) throw new Error(error);
  return JSON.stringify(value);
}

/** Loads the page, and makes the script's exports global. */
async function load() {
  await tab.navigate(url);
  if (script) await evaluate(`void Object.assign(globalThis, await import('/${basename(script)}'))`);
}

/** @type {Record<string, (body: string) => Promise<string | void>>} */
const COMMANDS = {
  '/eval': evaluate,
  '/reload': load,
  '/hide': () => tab.hide(),
  '/freeze': () => tab.setFrozen(true),
  '/resume': () => tab.setFrozen(false),
  '/offline': () => tab.setOffline(true),
  '/online': () => tab.setOffline(false),
  '/screenshot': async () => JSON.stringify(await tab.screenshot()),
};

/** @type {import('node:http').RequestListener} */
async function control(request, response) {
  try {
    const command = COMMANDS[request.url ?? ''];
    if (!command) throw new Error(`unknown command: use one of ${Object.keys(COMMANDS).join(', ')}`);
    response.end(`${(await command(await text(request))) ?? null}\n`);
  } catch (error) {
    response.writeHead(500).end(`${error instanceof Error ? error.message : error}\n`);
  }
}

process.on('uncaughtException', fail);
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));
setTimeout(fail, 1000 * Number(options.timeout), `timed out after ${options.timeout} s`);

const script = /^https?:/.test(target ?? '') ? undefined : target;
const { tab, url } = await start();
await load();
for (const expression of options.eval) console.log(await evaluate(expression));

if (options.control) {
  const server = createServer(control).listen(options.control, () => console.log(`ready ${url}`));
  process.on('exit', () => server.close());
} else {
  process.stdout.write('', () => process.exit(0));
}
