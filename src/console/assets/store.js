/**
 * Holds the cluster state. It is polled every two seconds, rates are computed from consecutive samples, and five
 * minutes of samples are kept for the charts.
 */
import { listAll } from './api.js';

export const POLL_INTERVAL_MS = 2000;
/** The longest time span of a chart. */
const CHART_SPAN_MS = 300_000;
const COUNTERS = ['publishes', 'deliveries', 'received'];

export const mesh = {
  /** Live members, including this node, followed by departed ones. Each item is in the format of `nodes.list`. */
  nodes: [],
  living: [],
  gone: [],
  /**
   * Maps each node ID to { publishes, deliveries, received, drops, cpu } per second. A node is absent until it has two
   * samples.
   */
  rates: new Map(),
  /** Chart samples as { at, connections: Map, publishes: Map, deliveries: Map, drops: Map }, oldest first. */
  past: [],
};

let before = new Map();

export async function poll() {
  const nodes = await listAll('nodes.list', 'nodes', { gone: true });
  const now = new Map(nodes.filter(({ stats }) => stats).map(({ node: nodeId, stats }) => [nodeId, stats]));
  mesh.living = nodes.filter(({ gone }) => !gone);
  mesh.gone = nodes.filter(({ gone }) => gone).sort((a, b) => a.gone.ageSeconds - b.gone.ageSeconds);
  mesh.nodes = [...mesh.living, ...mesh.gone];
  mesh.rates = new Map([...now].map(([id, stats]) => [id, ratesOf(stats, before.get(id))]).filter(([, r]) => r));
  before = now;
  const of = (name) => new Map([...mesh.rates].map(([id, rates]) => [id, rates[name]]));
  mesh.past.push({
    at: Date.now(),
    connections: new Map(mesh.living.map(({ node: nodeId, connections }) => [nodeId, connections ?? 0])),
    publishes: of('publishes'),
    deliveries: of('deliveries'),
    drops: of('drops'),
  });
  while (mesh.past[0].at < Date.now() - CHART_SPAN_MS) mesh.past.shift();
}

/** Returns null if there is no earlier sample or the node restarted between the samples. */
function ratesOf(now, earlier) {
  const seconds = now.uptimeSeconds - (earlier?.uptimeSeconds ?? Number.POSITIVE_INFINITY);
  if (!(seconds > 0)) return null;
  const rates = Object.fromEntries(COUNTERS.map((name) => [name, (now[name] - earlier[name]) / seconds]));
  return {
    ...rates,
    drops: (total(now.drops) - total(earlier.drops)) / seconds,
    cpu: (now.cpuSeconds - earlier.cpuSeconds) / seconds,
  };
}

export const total = (counts) => Object.values(counts).reduce((sum, one) => sum + one, 0);

/** Returns the CSS class for a member's state. */
export function toneOf({ gone, state, role, reasons }) {
  if (gone) return state === 'left' ? 'off' : 'bad';
  if (role !== 'full' || reasons?.length > 0 || !/^(alive)$/.test(state))
    return /not connected/.test(state) ? 'bad' : 'warn';
  return 'good';
}

export function stateOf({ gone, state, role }) {
  if (gone) return state === 'left' ? 'left' : 'dead';
  return role === 'full' ? state : role;
}

/** Returns the CSS class that gives a node the same color in every chart. */
export function shadeOf(nodeId) {
  const names = mesh.nodes.map((node) => node.node).sort();
  return `shade-${(names.indexOf(nodeId) + 6) % 6}`;
}
