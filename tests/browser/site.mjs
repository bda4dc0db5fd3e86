// @ts-check
// A web server on loopback for the npm package and the scripts under test.

import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join } from 'node:path';

const PACKAGE_PATH = '/meetpoint/';

/** @type {Record<string, string>} */
const CONTENT_TYPES = {
  '.css': 'text/css',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.json': 'application/json',
  '.mjs': 'text/javascript',
  '.wasm': 'application/wasm',
};

/**
 * Starts the server, and returns its port.
 *
 * @param {number} port
 * @param {string} packageDirectory
 * @param {string[][]} mounts Pairs of a URL prefix and a directory. The first match is used.
 */
export async function serveFiles(port, packageDirectory, mounts) {
  /** @param {string} path */
  async function read(path) {
    if (path === '/') return emptyPage(packageDirectory);

    for (const [prefix, directory] of [[PACKAGE_PATH, packageDirectory], ...mounts]) {
      if (path.startsWith(prefix)) return readFile(join(directory, path.slice(prefix.length)));
    }
    throw new Error(`nothing is mounted at ${path}`);
  }

  const server = createServer((request, response) => {
    // A request for a proxy has an absolute URL.
    if (!request.url?.startsWith('/')) return void response.writeHead(403).end();

    const path = new URL(request.url, 'http://localhost').pathname;
    const type = CONTENT_TYPES[extname(path) || '.html'] ?? 'application/octet-stream';
    read(path).then(
      (body) => response.writeHead(200, { 'content-type': type }).end(body),
      () => response.writeHead(404).end(),
    );
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return /** @type {import('node:net').AddressInfo} */ (server.address()).port;
}

/**
 * Returns a page whose import map resolves `meetpoint` as a bundler would.
 *
 * @param {string} packageDirectory
 */
function emptyPage(packageDirectory) {
  const manifest = join(packageDirectory, 'package.json');
  let entry = existsSync(manifest) ? JSON.parse(readFileSync(manifest, 'utf8')).exports : undefined;
  while (typeof entry === 'object') entry = entry['.'] ?? entry.browser ?? entry.import ?? entry.default;

  const imports = entry ? { meetpoint: join(PACKAGE_PATH, entry) } : {};
  return `<!doctype html><title>Test</title><link rel="icon" href="data:,">
    <script type="importmap">${JSON.stringify({ imports })}</script>`;
}
