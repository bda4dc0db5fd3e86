// @ts-check
// Starts a Meetpoint server, the backend and a native node, and removes all of them on exit.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { isIPv4 } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

import { ISSUER, backend, publicKey } from './backend.mjs';

const USAGE = `Usage: sdk/js/example/run [OPTIONS]

  --host IP      An IPv4 address of this machine, so that other devices can join [default: 127.0.0.1]
  --port PORT    The port of the page, or 0 for any free port [default: 8000]
  --public       Admit devices from the internet. --host must be a public address`;

const RULES = fileURLToPath(new URL('rules.json', import.meta.url));

/** @type {Set<import('node:child_process').ChildProcess>} */
const children = new Set();
const directory = mkdtempSync(join(tmpdir(), 'meetpoint-chat-'));
let isStopping = false;

// Settings such as MEETPOINT_SERVER would apply the example's commands to one of your real servers.
const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('MEETPOINT_'));
const childOptions = {
  cwd: directory,
  env: { ...Object.fromEntries(inherited), MEETPOINT_LOG: process.env.MEETPOINT_LOG ?? 'error', no_proxy: '*' },
};

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop());
main().catch(stop);

async function main() {
  const options = parseOptions();
  if (options.help) {
    console.log(USAGE);
    return stop();
  }
  const { host } = options;
  if (!isIPv4(host) || host === '0.0.0.0') throw new Error(`invalid --host ${host}\n\n${USAGE}`);

  const site = createServer().listen(Number(options.port), host);
  await once(site, 'listening').catch((error) => {
    throw new Error(`${error.message}; choose another --port or --host`);
  });
  const { port } = /** @type {import('node:net').AddressInfo} */ (site.address());
  const origin = `http://${host}:${port}`;

  // A public server uses the standard ports, so that you can open them in a firewall.
  const meetpoint = resolve(options.binaries, 'meetpoint');
  const anyPorts = ['--http', `${host}:0`, '--stun', `${host}:0`, '--stun-alt-port', '0', '--stun-tls', 'off'];
  const flags = ['--allow-origin', origin, ...(options.public ? ['--public', host] : anyPorts)];
  const [, serverPort] = await start(meetpoint, ['serve', ...flags], /^listening http .*:(\d+)$/);
  const tokenFile = configure(meetpoint);
  site.on('request', backend(`${host}:${serverPort}`, options.package));

  const bot = resolve(options.binaries, 'examples/chat_bot');
  const botArguments = [`https://${host}:${serverPort}`, tokenFile];
  await start(bot, [...botArguments, 'ferris'], /is in the lobby$/);

  console.log(`To add another native node, run: ${bot} ${botArguments.join(' ')} NAME`);
  console.log(`\nOpen ${origin} in two browser windows. Press Ctrl-C to stop.`);
}

function parseOptions() {
  const { values } = parseArgs({
    options: {
      binaries: { type: 'string', default: 'target/debug' },
      help: { type: 'boolean' },
      host: { type: 'string', default: '127.0.0.1' },
      package: { type: 'string', default: 'target/npm/example' },
      port: { type: 'string', default: '8000' },
      public: { type: 'boolean' },
    },
  });
  return values;
}

/**
 * Registers the backend's key and the access rules. Returns the file with the bots' join token.
 *
 * @param {string} meetpoint
 */
function configure(meetpoint) {
  /** @param {string[]} args */
  const run = (...args) => execFileSync(meetpoint, args, { ...childOptions, stdio: 'pipe' }).toString();

  writeFileSync(join(directory, 'backend.pub'), publicKey);
  run('issuers', 'add', ISSUER, '--key', 'backend.pub');
  run('rules', 'set', RULES);

  const tokenFile = join(directory, 'bot-token');
  writeFileSync(tokenFile, JSON.parse(run('tokens', 'create', '--label', 'bots', '--tag', 'bot', '--json')).secret);
  return tokenFile;
}

/**
 * Starts a process, and waits until it prints a matching line.
 *
 * @param {string} program
 * @param {string[]} args
 * @param {RegExp} ready
 * @returns {Promise<string[]>}
 */
function start(program, args, ready) {
  const child = spawn(program, args, { ...childOptions, stdio: ['ignore', 'pipe', 'inherit'] });
  children.add(child);
  child.on('error', stop);
  child.on('close', (code, signal) => {
    children.delete(child);
    // Ctrl-C reaches the child processes too, and they may exit first.
    const isInterrupted = code === 0 || signal === 'SIGINT';
    stop(isInterrupted ? undefined : new Error(`${program} exited unexpectedly (${signal ?? code})`));
  });

  return new Promise((resolve) => {
    createInterface(child.stdout).on('line', (line) => {
      const match = ready.exec(line);
      if (match && !isStopping) resolve(match);
    });
  });
}

/** @param {Error} [error] */
async function stop(error) {
  if (isStopping) return;
  isStopping = true;
  if (error) console.error(error.message);

  // The data is about to be deleted, so there is no need for a graceful shutdown.
  const running = [...children].filter((child) => child.pid && child.kill('SIGKILL'));
  await Promise.allSettled(running.map((child) => once(child, 'close')));
  rmSync(directory, { recursive: true, force: true });
  process.exit(error ? 1 : 0);
}
