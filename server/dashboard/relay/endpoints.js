// @ts-check
// The cards with the relays' URLs and certificates, and with the results of the relay test.

import { card, date, h, sentence, set, state } from '../dom.js';
import { problem } from '../parts.js';
import { table } from '../table.js';
import { testRelay } from './diagnosis.js';

/** @typedef {import('./diagnosis.js').Endpoint} Endpoint */
/** @typedef {import('./diagnosis.js').Result} Result */

/** @type {Record<Result['verdict'], [string, string]>} */
const VERDICTS = { works: ['good', 'Works'], fails: ['bad', 'Fails'], untested: ['idle', 'Not tested'] };

/** @param {any} store */
export function endpointsCard(store) {
  const list = table('Relays', [
    { title: 'Relay', cell: (/** @type {Endpoint} */ one) => h('a', { href: '#/servers' }, one.cluster ? `${one.relay} (${one.cluster})` : one.relay) },
    { title: 'URLs for clients', long: true, cell: urls },
    { title: 'UDP ports for peers', cell: (/** @type {Endpoint} */ one) => one.ports ?? '–' },
    { title: 'Certificate', long: true, cell: (/** @type {Endpoint} */ one) => certificate(one, Date.now() + store.skew) },
  ], 'Loading…');

  /** @type {Endpoint[]} */
  let endpoints = [];
  const test = testCard(() => endpoints);
  const action = store.mayChange() ? test.button : h('p', { class: 'soft push' }, 'Sign in with the admin token to test the relay.');
  const element = card('Relays', action, list.element);

  /** @param {Endpoint[]} current */
  function show(current) {
    endpoints = current;
    element.hidden = current.length === 0;
    test.button.hidden = false;
    list.show(current);
  }
  return { element: [element, test.element], show };
}

/** @param {Endpoint} endpoint */
function urls(endpoint) {
  return [
    endpoint.urls.map((url) => h('div', {}, h('code', {}, url))),
    endpoint.withheld.map(({ url, reason }) => h('div', { class: 'soft' }, h('s', {}, url), ' is not advertised: ', reason)),
  ];
}

/** @type {(endpoint: Endpoint, nowMs: number) => unknown} */
function certificate({ certificate: found }, nowMs) {
  if (!found) return '–';
  if (found.expires_unix_ms < nowMs) return [state('bad', 'Expired ', date(found.expires_unix_ms)), h('div', {}, h('bdi', {}, found.issuer))];
  if (found.self_signed) return state('idle', 'Self-signed, which browsers reject');

  return [h('bdi', {}, found.issuer), h('div', { class: 'soft' }, 'Expires ', date(found.expires_unix_ms))];
}

/** @param {() => Endpoint[]} endpoints */
function testCard(endpoints) {
  const list = table('Test results', [
    { title: 'Relay', cell: (/** @type {Result} */ one) => one.relay },
    { title: 'Test', long: true, cell: (/** @type {Result} */ one) => h('code', {}, one.subject) },
    { title: 'Result', cell: (/** @type {Result} */ one) => state(...VERDICTS[one.verdict]) },
    { title: 'What to check', long: true, cell: (/** @type {Result} */ one) => (one.advice ? sentence(one.advice) : '–') },
  ], 'Calling…');
  const progress = h('p', { class: 'soft push', role: 'status' });
  const notes = h('div', {});
  const element = card('Test results', progress, notes, list.element);
  const button = h('button', { type: 'button', class: 'push', hidden: true, onclick: run }, 'Test relay');
  element.hidden = true;

  async function run() {
    /** @type {Result[]} */
    const results = [];
    element.hidden = false;
    button.disabled = true;
    set(notes);
    list.show([]);

    // One relay at a time, because browsers limit the number of connections.
    const servers = endpoints().filter((endpoint) => !endpoint.cluster);
    for (const endpoint of endpoints()) {
      progress.textContent = `Testing ${endpoint.relay} from this browser…`;
      try {
        results.push(...await testRelay(endpoint, servers.length === 1 && !endpoint.cluster));
      } catch (error) {
        notes.append(problem(error));
      }
      list.show([...results]);
    }

    const working = results.filter((one) => one.verdict === 'works').length;
    progress.textContent = `Finished: ${working} of ${results.length} tests passed.`;
    button.disabled = false;
  }
  return { element, button };
}
