// @ts-check
// Derives the views of the API page from the specification and its `x-views` extension.

/** @typedef {{ name: string, description: string, operations: string[] }} Group */
/** @typedef {{ id: string, tag: string, text: string }} Operation */
/** @typedef {'essentials' | 'all' | 'addons'} View */
/** @typedef {{ views: Record<View, Group[]>, operations: Map<string, Operation> }} Catalog */

/**
 * Sorts the operations of a specification into the groups of each view.
 *
 * @param {any} spec
 * @returns {Catalog}
 */
export function catalogOf(spec) {
  /** @type {Map<string, Operation>} */
  const operations = new Map();
  for (const [path, item] of Object.entries(spec.paths)) {
    for (const [method, { operationId: id, tags, summary }] of Object.entries(item)) {
      const text = [method, path, summary, tags[0], id].join(' ').toLowerCase();
      operations.set(id, { id, tag: tags[0], text });
    }
  }

  /** @type {Record<'essentials' | 'addons' | 'internal', Group[]>} */
  const { essentials, addons, internal } = spec['x-views'];
  const first = essentials.flatMap((group) => group.operations);
  const moved = new Set([...addons, ...internal].flatMap((group) => group.operations));
  const ordered = [...new Set([...first, ...operations.keys()])].filter((id) => !moved.has(id));

  /** @type {Omit<Group, 'operations'>[]} */
  const tags = spec.tags;
  const tagged = tags.map((tag) => ({
    ...tag,
    operations: ordered.filter((id) => operations.get(id)?.tag === tag.name),
  }));
  const core = tagged.filter((group) => !group.description.startsWith('Add-on'));
  const allAddons = [...tagged.filter((group) => !core.includes(group)), ...addons];

  const views = { essentials, all: [...core, ...allAddons, ...internal], addons: allAddons };
  return { views, operations };
}

/**
 * Returns the groups to show. A search covers the whole API, and requires each of its words.
 *
 * @param {Catalog} catalog
 * @param {View} view
 * @param {string} search
 * @returns {Group[]}
 */
export function groupsOf({ views, operations }, view, search) {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  /** @param {string} id */
  const matches = (id) => {
    const operation = operations.get(id);
    return operation !== undefined && words.every((word) => operation.text.includes(word));
  };

  return views[words.length > 0 ? 'all' : view]
    .map((group) => ({ ...group, operations: group.operations.filter(matches) }))
    .filter((group) => group.operations.length > 0);
}
