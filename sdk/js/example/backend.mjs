// @ts-check
// The chat's backend, which serves the page and signs passes. It never sees a message or a file.

import { Buffer } from 'node:buffer';
import { createHash, generateKeyPairSync, sign } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const PASS_LIFETIME_SECONDS = 600;
const PAGE_DIRECTORY = fileURLToPath(new URL('public', import.meta.url));
const ADJECTIVES = 'Bold Brave Calm Clever Eager Gentle Happy Jolly Keen Lucky Merry Nimble Swift'.split(' ');
const ANIMALS = 'Badger Crane Dolphin Fox Gecko Heron Koala Lynx Otter Panda Raven Seal Yak'.split(' ');

/** @type {Record<string, string>} */
const CONTENT_TYPES = { css: 'text/css', html: 'text/html', js: 'text/javascript', wasm: 'application/wasm' };

const keys = generateKeyPairSync('ed25519');

export const ISSUER = 'chat';
export const publicKey = keys.publicKey.export({ type: 'spki', format: 'pem' });

/**
 * Returns the request handler.
 *
 * @param {string} server The host and port of the Meetpoint server.
 * @param {string} packageDirectory The npm package, which is served at /meetpoint/.
 * @returns {import('node:http').RequestListener}
 */
export function backend(server, packageDirectory) {
  const policy = [
    "default-src 'self'",
    "script-src 'self' 'wasm-unsafe-eval'",
    `connect-src 'self' ws://${server} http://${server} blob:`,
    'img-src blob: data:',
  ];

  return async (request, response) => {
    const [path] = (request.url ?? '').split('?');
    response.setHeader('Content-Security-Policy', policy.join('; '));
    response.setHeader('Content-Type', 'text/plain');
    response.setHeader('Cache-Control', 'no-store');

    if (path === '/server') return response.end(`http://${server}`);
    if (path.startsWith('/pass/')) return response.end(signPass(path.slice('/pass/'.length)));

    // The pattern only matches plain file names, so a request cannot leave the two directories.
    const match = /^\/(meetpoint\/)?([\w-]+\.(css|html|js|wasm))$/.exec(path === '/' ? '/index.html' : path);
    if (!match) return response.writeHead(404).end();

    const [, isPackage, name, extension] = match;
    const content = await readFile(join(isPackage ? packageDirectory : PAGE_DIRECTORY, name)).catch(() => null);
    response.writeHead(content ? 200 : 404, { 'Content-Type': CONTENT_TYPES[extension] }).end(content);
  };
}

/**
 * Returns a JWT that admits one node to the lobby.
 *
 * A real backend would authenticate the user first. This one admits everyone under a made-up name.
 *
 * @param {string} node
 */
function signPass(node) {
  const [first, second] = createHash('sha256').update(node).digest();
  const now = Math.floor(Date.now() / 1000);
  const claims = {
    iss: ISSUER,
    aud: 'meetpoint:default',
    sub: `${ADJECTIVES[first % ADJECTIVES.length]} ${ANIMALS[second % ANIMALS.length]}`,
    node,
    rooms: ['lobby'],
    iat: now,
    exp: now + PASS_LIFETIME_SECONDS,
  };

  const parts = [{ alg: 'EdDSA' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
  const signature = sign(null, Buffer.from(parts.join('.')), keys.privateKey);
  return [...parts, signature.toString('base64url')].join('.');
}
