/** The note on the Overview page that suggests a rebalance. */
import { listAll } from './api.js';
import { count } from './format.js';
import { mesh } from './store.js';

/** Twice the default tolerance of a rebalance, so that the note does not return soon after one. */
const TOLERANCE = 0.3;
const MIN_CONNECTIONS = 100;

function isUneven(nodes) {
  const counts = nodes.map(({ connections }) => connections);
  const mean = counts.reduce((sum, one) => sum + one, 0) / counts.length;
  return Math.max(...counts) >= MIN_CONNECTIONS && counts.some((one) => Math.abs(one - mean) > TOLERANCE * mean);
}

/** Returns null if the load is even among the nodes that `lumesh rebalance` selects by default. */
export async function balanceAdvice() {
  const hasGateways = mesh.living.some(({ role }) => role === 'gateway');
  const ready = mesh.living.filter(
    ({ reasons, role, connections }) =>
      reasons?.length === 0 && (!hasGateways || role === 'gateway' || connections > 0),
  );
  if (!isUneven(ready)) return null;
  // Every client listener has a script.
  const listening = new Set((await listAll('scripts.list', 'scripts')).map(({ node }) => node));
  const nodes = ready.filter(({ node }) => listening.has(node)).sort((a, b) => b.connections - a.connections);
  if (!isUneven(nodes)) return null;
  const [most, fewest] = [nodes[0], nodes.at(-1)].map(({ node, connections }) => `${node} has ${count(connections)}`);
  const text = `The clients are spread unevenly: ${most}, and ${fewest}. Run \`lumesh rebalance\` to even them out.`;
  return text;
}
