// @ts-check
/** Finds the nodes with disks that are down. A restarted cluster knows of them only from its data directories. */

/**
 * @typedef {{ node: string }[]} Nodes
 * @typedef {{ members: Nodes, missing: Nodes, warnings?: { reason: string, nodes: string[] }[] }} Status
 */

const ABSENCE_WARNINGS = ['node_away', 'few_replicas'];

/**
 * Returns the names of the nodes that the reports expect, and that are not members of the cluster.
 * @param {{ node: string, storage: Status | null }[]} reports The items of `storage.status`.
 */
export function absentNodes(reports) {
  const names = new Set(reports.flatMap(({ storage }) => (storage === null ? [] : expectedNodes(storage))));
  for (const { node } of reports) names.delete(node);
  return [...names].sort();
}

/** @param {Status} status */
function expectedNodes({ members, missing, warnings = [] }) {
  return [
    ...[...members, ...missing].map(({ node }) => node),
    ...warnings.flatMap(({ reason, nodes }) => (ABSENCE_WARNINGS.includes(reason) ? nodes : [])),
  ];
}
