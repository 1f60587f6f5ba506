/** The mesh drawn: who reaches whom, and how fast. */
import { drawing, element } from './dom.js';
import { duration, plural } from './format.js';
import { mesh, stateOf, toneOf } from './store.js';

const [WIDTH, HEIGHT] = [440, 290];
/** With more nodes than this only links that are slow or broken are drawn. */
const ALL_LINKS = 16;
const LABELLED = 5;
const SLOW_MS = 50;
/** Characters of a name beside its circle. */
const LONGEST = 14;

/** `links` as /v1/links gives them. */
export function topology(links) {
  const nodes = [...mesh.nodes]
    .filter(({ gone }) => !gone || gone.seconds < 600)
    .sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
  const places = new Map(nodes.map(({ nodeId }, i) => [nodeId, placeOf(i, nodes.length)]));
  const pairs = pairsOf(links).filter(({ a, b }) => places.has(a) && places.has(b));
  const shown = nodes.length > ALL_LINKS ? pairs.filter(({ tone }) => tone !== 'good') : pairs;
  const label = `${nodes.length} nodes, ${pairs.filter(({ tone }) => tone === 'bad').length} links broken`;
  return element(
    'div',
    { class: 'topology' },
    drawing(
      'svg',
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: 'img', 'aria-label': label },
      shown.map((pair) => linkOf(pair, places, nodes.length)),
      nodes.map((node) => nodeOf(node, places.get(node.nodeId), nodes.length)),
    ),
  );
}

/** On an ellipse, the first one at the top; two side by side. Three have nobody at the bottom, so they are moved down. */
function placeOf(i, all) {
  if (all <= 2) return { x: all === 1 ? WIDTH / 2 : WIDTH * (0.22 + 0.56 * i), y: HEIGHT / 2, side: 0, down: true };
  const angle = -Math.PI / 2 + (2 * Math.PI * i) / all;
  const [side, up] = [Math.cos(angle), Math.sin(angle)];
  const [middle, radius] = all === 3 ? [HEIGHT / 2 + 36, 116] : [HEIGHT / 2, 98];
  return { x: WIDTH / 2 + side * 128, y: middle + up * radius, side, down: up > -0.2 };
}

/** Both directions as one line: broken where one is, slow as the slower one. */
export function pairsOf(links) {
  const pairs = new Map();
  for (const { from, to, state, through, roundTripMs } of links) {
    const [a, b] = from < to ? [from, to] : [to, from];
    const pair = pairs.get(`${a} ${b}`) ?? { a, b, tone: 'good', ms: null, through: null };
    if (state !== 'open') pair.tone = 'bad';
    else if (pair.tone === 'good' && (through !== null || roundTripMs > SLOW_MS)) pair.tone = 'warn';
    pair.ms = Math.max(pair.ms ?? 0, roundTripMs ?? 0) || null;
    pair.through ??= through;
    pairs.set(`${a} ${b}`, pair);
  }
  return [...pairs.values()];
}

function linkOf({ a, b, tone, ms, through }, places, all) {
  const [from, to] = [places.get(a), places.get(b)];
  const said = tone === 'bad' ? 'no link' : through ? `through ${through}` : duration(ms);
  // Off the middle, where lines of four and more nodes cross.
  const at = all > 3 ? 0.36 : 0.5;
  const text =
    all <= LABELLED || tone !== 'good'
      ? drawing('text', { x: from.x + (to.x - from.x) * at, y: from.y + (to.y - from.y) * at + 4, class: 'mark' }, said)
      : null;
  return drawing(
    'g',
    { class: `link ${tone}` },
    drawing('line', { x1: from.x, y1: from.y, x2: to.x, y2: to.y }, drawing('title', {}, `${a} – ${b}: ${said}`)),
    text,
  );
}

/** Of a host's name without its domain; pods' names begin alike. */
function short(name) {
  if (name.length <= LONGEST) return name;
  const host = name.replace(/(\.[a-z].*|:\d+)$/i, '');
  return host.length <= LONGEST ? host : `${host.slice(0, 7)}…${host.slice(-6)}`;
}

function nodeOf(node, { x, y, side, down }, all) {
  const { nodeId, connections, self } = node;
  const anchor = side > 0.3 ? 'start' : side < -0.3 ? 'end' : 'middle';
  const beside = anchor === 'start' ? 16 : anchor === 'end' ? -16 : 0;
  const below = anchor === 'middle' ? (down ? 28 : -26) : -1;
  const said = node.gone ? stateOf(node) : plural(connections ?? 0, 'client');
  return drawing(
    'g',
    { class: `node ${toneOf(node)}${self ? ' self' : ''}` },
    drawing(
      'circle',
      { cx: x, cy: y, r: all > ALL_LINKS ? 5 : 9 },
      drawing('title', {}, `${nodeId}: ${stateOf(node)}`),
    ),
    drawing('text', { x: x + beside, y: y + below, 'text-anchor': anchor, class: 'name' }, short(nodeId)),
    all > ALL_LINKS
      ? null
      : drawing('text', { x: x + beside, y: y + below + 15, 'text-anchor': anchor, class: 'said' }, said),
  );
}
