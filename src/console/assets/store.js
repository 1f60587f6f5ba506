/** What the page knows of the mesh: asked every two seconds, with rates from two answers, and the last five minutes for charts. */
import { call } from './api.js';

export const EVERY_MS = 2000;
/** What charts show. */
const KEPT_MS = 300_000;
const SUMS = ['publishes', 'deliveries', 'received'];

export const mesh = {
  /** Living members first, this node among them, then those that are gone; as /v1/nodes gives them. */
  nodes: [],
  living: [],
  gone: [],
  /** nodeId → { publishes, deliveries, received, drops, cpu } per second; missing until there are two answers. */
  rates: new Map(),
  /** [{ at, connections: Map, publishes: Map, deliveries: Map, drops: Map }], oldest first. */
  past: [],
};

let before = new Map();

export async function look() {
  const nodes = await call('/v1/nodes?gone=true');
  const now = new Map(nodes.filter(({ figures }) => figures).map(({ nodeId, figures }) => [nodeId, figures]));
  mesh.living = nodes.filter(({ gone }) => !gone);
  mesh.gone = nodes.filter(({ gone }) => gone).sort((a, b) => a.gone.seconds - b.gone.seconds);
  mesh.nodes = [...mesh.living, ...mesh.gone];
  mesh.rates = new Map([...now].map(([id, figures]) => [id, ratesOf(figures, before.get(id))]).filter(([, r]) => r));
  before = now;
  const of = (name) => new Map([...mesh.rates].map(([id, rates]) => [id, rates[name]]));
  mesh.past.push({
    at: Date.now(),
    connections: new Map(mesh.living.map(({ nodeId, connections }) => [nodeId, connections ?? 0])),
    publishes: of('publishes'),
    deliveries: of('deliveries'),
    drops: of('drops'),
  });
  while (mesh.past[0].at < Date.now() - KEPT_MS) mesh.past.shift();
}

/** Null where the process was replaced in between. */
function ratesOf(now, earlier) {
  const seconds = now.seconds - (earlier?.seconds ?? Number.POSITIVE_INFINITY);
  if (!(seconds > 0)) return null;
  const rates = Object.fromEntries(SUMS.map((name) => [name, (now[name] - earlier[name]) / seconds]));
  return {
    ...rates,
    drops: (total(now.drops) - total(earlier.drops)) / seconds,
    cpu: (now.cpuSeconds - earlier.cpuSeconds) / seconds,
  };
}

export const total = (counts) => Object.values(counts).reduce((sum, one) => sum + one, 0);

/** A tone for a member's state, wherever it is shown. */
export function toneOf({ gone, state, role, reasons }) {
  if (gone) return state === 'left' ? 'off' : 'bad';
  if (role !== 'full' || reasons?.length > 0 || !/^(alive)$/.test(state))
    return /not connected/.test(state) ? 'bad' : 'warn';
  return 'good';
}

export function stateOf({ gone, state, role }) {
  if (gone) return state === 'left' ? 'has left' : 'dead';
  return role === 'full' ? state : role;
}

/** The same shade for a node in every chart. */
export function shadeOf(nodeId) {
  const names = mesh.nodes.map((node) => node.nodeId).sort();
  return `shade-${(names.indexOf(nodeId) + 6) % 6}`;
}
