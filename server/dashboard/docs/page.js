// @ts-check
// Starts Swagger UI with a plugin that adds views, a search, and links to operations.

import { catalogOf, groupsOf } from './views.js';

/** @typedef {import('./views.js').View} View */
/** @typedef {any} System The actions, selectors and libraries that Swagger UI gives to plugins. */

/** @type {[View, string][]} */
const VIEWS = [['essentials', 'Essentials'], ['all', 'Whole API'], ['addons', 'Add-ons']];
/** More search results than this are listed as closed groups. */
const MAX_OPEN_RESULTS = 40;

/** @type {import('./views.js').Catalog | null} */
let catalog = null;
/** @type {View} */
let view = 'essentials';
let search = '';

const shownGroups = () => (catalog ? groupsOf(catalog, view, search) : []);

/**
 * Shows a view, or the results of a search.
 *
 * @param {View} newView
 * @param {string} newSearch
 */
function select(newView, newSearch) {
  view = newView;
  search = newSearch;

  const groups = shownGroups();
  const count = groups.flatMap((group) => group.operations).length;
  const isOpen = search.trim() ? count <= MAX_OPEN_RESULTS : view === 'essentials';
  for (const { name } of groups) ui.layoutActions.show(['operations-tag', name], isOpen);

  // Swagger UI renders again whenever its state changes.
  ui.layoutActions.changeMode(['view'], `${view} ${search}`);
}

/**
 * Opens the operation that a fragment such as `#/seeds/put_seed` refers to, in a view that has it.
 *
 * @param {string} fragment
 */
function follow(fragment) {
  const id = fragment.split('/')[2];
  if (!catalog?.operations.has(id)) return;

  const find = () => shownGroups().find((group) => group.operations.includes(id));
  if (!find()) select('essentials', '');
  if (!find()) select('all', '');

  const name = find()?.name;
  ui.layoutActions.show(['operations-tag', name], true);
  ui.layoutActions.show(['operations', name, id], true);
  history.replaceState(null, '', `#/${name}/${id}`);
  setTimeout(() => {
    const block = document.getElementById(`operations-${name}-${id}`);
    block?.querySelector('button')?.focus({ preventScroll: true });
    block?.scrollIntoView();
  });
}

/**
 * Replaces Swagger UI's groups, which follow the tags, with those of the current view.
 *
 * @param {any} tagged
 * @param {System} system
 */
function regroup(tagged, { Im }) {
  const operations = new Map();
  for (const tag of tagged.values()) {
    for (const entry of tag.get('operations')) operations.set(entry.getIn(['operation', 'operationId']), entry);
  }

  return Im.OrderedMap(shownGroups().map(({ name, description, operations: ids }) => [name, Im.Map({
    tagDetails: Im.Map({ name, description }),
    operations: Im.List(ids.map((id) => operations.get(id)).filter(Boolean)),
  })]));
}

/** @param {System} system */
function toolbar({ React: { createElement: h } }) {
  const isSearching = search.trim() !== '';
  const buttons = VIEWS.map(([name, label]) => h('button', {
    key: name,
    type: 'button',
    'aria-pressed': !isSearching && view === name,
    onClick: () => select(name, ''),
  }, label));
  const input = h('input', {
    type: 'search',
    placeholder: 'Search the whole API',
    'aria-label': 'Search the whole API',
    value: search,
    onChange: (/** @type {{ target: HTMLInputElement }} */ event) => select(view, event.target.value),
  });
  const isEmpty = isSearching && shownGroups().length === 0;

  return h('div', { className: 'wrapper toolbar' },
    h('nav', { 'aria-label': 'Views' }, buttons),
    input,
    h('p', { role: 'status' }, isEmpty ? 'No path or summary contains these words.' : ''));
}

/** @param {System} system */
const plugin = (system) => ({
  components: { FilterContainer: () => toolbar(system) },
  wrapComponents: {
    // Without any group, this component would claim that the specification is empty.
    operations: (/** @type {unknown} */ Original) => (/** @type {object} */ props) => (
      shownGroups().length > 0 ? system.React.createElement(Original, props) : null
    ),
  },
  statePlugins: {
    spec: {
      wrapSelectors: {
        taggedOperations: (/** @type {Function} */ original) => (/** @type {unknown[]} */ ...args) => (
          regroup(original(...args), system)
        ),
      },
    },
  },
});

const globals = /** @type {any} */ (window);
const firstFragment = location.hash;
/** @type {System} */
const ui = globals.SwaggerUIBundle({
  dom_id: '#swagger-ui',
  // Relative to the page, because a proxy may add a path prefix.
  url: `${new URL('..', location.href)}openapi.yaml`,
  plugins: [plugin],
  deepLinking: true,
  defaultModelsExpandDepth: 0,
  displayRequestDuration: true,
  docExpansion: 'list',
  tryItOutEnabled: true,
  validatorUrl: null,
  onComplete() {
    catalog = catalogOf(ui.specSelectors.specJson().toJS());
    select(view, search);
    history.replaceState(null, '', location.pathname);
    follow(firstFragment);
  },
});
globals.ui = ui;

// Swagger UI would open the links of the introduction in a new tab, which is not authorized.
document.addEventListener('click', (event) => {
  const link = event.target instanceof Element ? event.target.closest('.info a[href^="#"]') : null;
  const fragment = link?.getAttribute('href');
  if (!fragment) return;

  event.preventDefault();
  if (fragment === '#authorize') ui.authActions.showDefinitions(ui.authSelectors.definitionsToAuthorize());
  else follow(fragment);
});
addEventListener('hashchange', () => follow(location.hash));
