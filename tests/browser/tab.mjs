// @ts-check
// The interface of a browser tab, and the code that both browsers share.

import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import process from 'node:process';
import { createInterface } from 'node:readline';

/**
 * @typedef {object} Settings
 * @property {string} profile An empty directory, which is also the browser's home.
 * @property {string[]} authorities The PEM files of the certificate authorities to trust.
 * @property {URL} proxy
 * @property {string[]} proxyExceptions
 * @property {boolean} usesMdns Whether WebRTC hides local addresses, as it does for real users.
 */

/**
 * @typedef {object} Tab
 * @property {(url: string) => Promise<void>} navigate Waits for the `load` event.
 * @property {(expression: string) => Promise<string>} evaluate Awaits a promise of a string.
 * @property {() => Promise<void>} hide Opens another tab in front of this one.
 * @property {(isFrozen: boolean) => Promise<void>} setFrozen
 * @property {(isOffline: boolean) => Promise<void>} setOffline
 * @property {() => Promise<string>} screenshot Returns a PNG image in base64.
 */

/** The number of log lines that are reported if the browser exits. */
const MAX_LOG_LINES = 20;

/** @type {number | undefined} */
let processGroup;

/**
 * Starts the browser in a new process group. The kernel kills it if this process is killed.
 *
 * @param {string[]} command
 * @param {string} home
 */
export function spawnBrowser(command, home) {
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
    detached: true,
    env: { PATH: process.env.PATH, HOME: home, TMPDIR: home, MOZ_CRASHREPORTER_DISABLE: '1' },
    stdio: ['ignore', 'ignore', 'pipe', 'pipe', 'pipe'],
  });
  processGroup = child.pid;

  /** @type {string[]} */
  let lastLines = [];
  const log = createInterface(/** @type {import('node:stream').Readable} */ (child.stderr));
  log.on('line', (line) => (lastLines = [...lastLines, line].slice(-MAX_LOG_LINES)));
  child.on('exit', (code, signal) => {
    throw new Error(`${command[0]} exited with ${signal ?? code}:\n${lastLines.join('\n')}`);
  });
  return { child, log };
}

/** @param {NodeJS.Signals} signal */
export function signalBrowser(signal) {
  if (processGroup) process.kill(-processGroup, signal);
}

export function killBrowser() {
  try {
    signalBrowser('SIGKILL');
  } catch {
    // The browser has already exited.
  }
}

/**
 * Creates an NSS database that trusts these certificate authorities.
 *
 * @param {string} directory
 * @param {string[]} authorities
 */
export function trust(directory, authorities) {
  if (authorities.length === 0) return;

  const database = ['-d', `sql:${directory}`];
  mkdirSync(directory, { recursive: true });
  execFileSync('certutil', [...database, '-N', '--empty-password']);
  for (const file of authorities) {
    execFileSync('certutil', [...database, '-A', '-t', 'C,,', '-n', file, '-i', file]);
  }
}

/** Matches responses to commands. DevTools and WebDriver BiDi use the same message format. */
export class Remote {
  /** @type {Record<string, (parameters: any) => void>} */
  handlers = {};
  /** @type {Map<number, (response: any) => void>} */
  #pending = new Map();
  #lastId = 0;
  #send;

  /** @param {(message: string) => void} send */
  constructor(send) {
    this.#send = send;
  }

  /**
   * @param {string} method
   * @param {object} params
   * @param {string} [sessionId]
   */
  async call(method, params, sessionId) {
    const id = ++this.#lastId;
    this.#send(JSON.stringify({ id, method, params, sessionId }));
    const response = await new Promise((resolve) => this.#pending.set(id, resolve));
    this.#pending.delete(id);

    if (response.error) throw new Error(`${method}: ${response.message ?? response.error.message}`);
    return response.result;
  }

  /** @param {string} text */
  receive(text) {
    const message = JSON.parse(text);
    this.#pending.get(message.id)?.(message);
    this.handlers[message.method]?.(message.params);
  }
}
