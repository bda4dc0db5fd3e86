// The card about a cluster's blocks: their number of holders, and the rare ones.

import { card, count, h, plural } from '../dom.js';
import { nodeLink } from '../parts.js';
import { table } from '../table.js';

/** The number of nodes per region, the largest regions first. */
function regions({ regionDistribution }) {
  const largest = Object.entries(regionDistribution).sort(([, a], [, b]) => b - a).slice(0, 5);
  return largest.length === 0 ? '' : ` (${largest.map(([region, nodes]) => `${region}: ${count(nodes)}`).join(', ')})`;
}

/** Hidden while the cluster has no blocks. */
export function blocks(store) {
  const total = h('p', { class: 'soft push' });
  const rare = table('Under-replicated blocks', [
    { title: 'Under-replicated block', cut: true, cell: (block) => h('code', { title: block.blockId }, block.blockId) },
    { title: 'Copies', right: true, cell: (block) => `${count(block.activeHolders)} of ${count(block.redundancy)}` },
  ], 'All blocks have enough copies online.');
  const nodes = table('Blocks per node', [
    { title: 'Node', cut: true, cell: (node) => nodeLink(store, node.nodeId, node.name) },
    { title: 'Blocks', right: true, cell: (node) => count(node.blocks) },
  ], 'None of the nodes that store blocks are online.');
  const element = card('Blocks', total, h('div', { class: 'two' }, rare.element, nodes.element));
  function show() {
    const found = store.blocks;
    element.hidden = !found;
    if (!found) return;
    const size = found.items.length;
    const scarce = size === 0 ? 'none' : `${found.next ? 'more than ' : ''}${count(size)}`;
    total.textContent = `${plural(found.totalBlocks, 'block')} (${scarce} under-replicated) · ${found.averageRedundancy.toFixed(1)} copies online on average · ${plural(found.activeNodes, 'node')} online${regions(found)}`;
    rare.show(found.items);
    nodes.show(found.nodes);
  }
  return { element, show };
}
