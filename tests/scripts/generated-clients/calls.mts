// Calls a server with the types that openapi-typescript has generated.

import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import createClient from 'openapi-fetch';
import type { components, paths } from './meetpoint-api.js';

const cluster = 'default';
const api = createClient<paths>({
  baseUrl: process.argv[2],
  headers: { Authorization: `Bearer ${readFileSync('admin-token', 'utf8')}` },
});

const key = generateKeyPairSync('ed25519').publicKey.export({ format: 'jwk' });
const issuer = await api.PUT('/v1/clusters/{cluster}/issuers/{name}', {
  params: { path: { cluster, name: 'typescript' } },
  body: { jwks: { keys: [{ ...key, kid: 'one' }] }, audience: 'game' },
});
assert.equal(issuer.data?.keys[0].kid, 'one', issuer.error?.detail);

const parts = ['{"alg":"EdDSA"}', '{"levels":[1,2]}', 'unsigned'];
const checked = await api.POST('/v1/clusters/{cluster}/passes/check', {
  params: { path: { cluster } },
  body: { pass: parts.map((part) => Buffer.from(part).toString('base64url')).join('.') },
});
assert.equal(checked.data?.header?.alg, 'EdDSA');
assert.deepEqual(checked.data?.claims?.levels, [1, 2]);

const nodes = await api.GET('/v1/clusters/{cluster}/nodes', { params: { path: { cluster } } });
assert.ok(nodes.data);

const params = { path: { cluster, block: 'films/2 é' } };
const located = await api.POST('/v1/clusters/{cluster}/blocks/{block}/location', {
  params,
  body: { nodeId: nodes.data.items[0].id, data: { held: true } },
});
assert.equal(located.response.status, 204, located.error?.detail);

const metadata = await api.GET('/v1/clusters/{cluster}/blocks/{block}/metadata', { params });
assert.equal(metadata.data?.fields.codec, 'av1');

// @ts-expect-error A test must have `from`.
const incomplete: components['schemas']['AccessTest'] = { allow: ['blocks'] };
const rejected = await api.PUT('/v1/clusters/{cluster}/rules', {
  params: { path: { cluster } },
  body: { rules: [], tests: [incomplete] },
});
assert.equal(rejected.error?.code, 'invalid');

const backup = await api.POST('/v1/backup', { parseAs: 'blob' });
assert.equal(await backup.data?.slice(0, 16).text(), 'SQLite format 3\0');

console.log('the generated TypeScript client works');
