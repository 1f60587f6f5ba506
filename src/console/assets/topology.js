/** Draws the cluster topology with the round-trip time of each link. */
import { drawing, element } from './dom.js';
import { duration, plural } from './format.js';
import { mesh, stateOf, toneOf } from './store.js';

const [WIDTH, HEIGHT] = [440, 290];
/** Above this number of nodes, only slow or broken links are drawn. */
const ALL_LINKS = 16;
const LABELLED = 5;
const SLOW_MS = 50;
/** Maximum length of a node label, in characters. */
const MAX_LABEL_LENGTH = 14;

/** `links` is the result of `links.list`. */
export function topology(links) {
  const nodes = [...mesh.nodes]
    .filter(({ gone }) => !gone || gone.ageSeconds < 600)
    .sort((a, b) => (a.node < b.node ? -1 : 1));
  const places = new Map(nodes.map(({ node: nodeId }, i) => [nodeId, placeOf(i, nodes.length)]));
  const pairs = pairsOf(links).filter(({ a, b }) => places.has(a) && places.has(b));
  const shown = nodes.length > ALL_LINKS ? pairs.filter(({ tone }) => tone !== 'good') : pairs;
  const label = `${nodes.length} nodes, ${pairs.filter(({ tone }) => tone === 'bad').length} broken links`;
  return element(
    'div',
    { class: 'topology' },
    drawing(
      'svg',
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: 'img', 'aria-label': label },
      shown.map((pair) => linkOf(pair, places, nodes.length)),
      nodes.map((node) => nodeOf(node, places.get(node.node), nodes.length)),
    ),
  );
}

/**
 * Places nodes on an ellipse, starting at the top. Two nodes are placed side by side, and three are shifted down to
 * center them.
 */
function placeOf(i, all) {
  if (all <= 2) return { x: all === 1 ? WIDTH / 2 : WIDTH * (0.22 + 0.56 * i), y: HEIGHT / 2, side: 0, down: true };
  const angle = -Math.PI / 2 + (2 * Math.PI * i) / all;
  const [side, up] = [Math.cos(angle), Math.sin(angle)];
  const [middle, radius] = all === 3 ? [HEIGHT / 2 + 36, 116] : [HEIGHT / 2, 98];
  return { x: WIDTH / 2 + side * 128, y: middle + up * radius, side, down: up > -0.2 };
}

/** Merges both directions of each link. A pair is broken if either direction is, and has the higher round-trip time. */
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
  const caption = tone === 'bad' ? 'no link' : through ? `via ${through}` : duration(ms);
  // With four or more nodes, lines cross in the middle, so place the label off center.
  const at = all > 3 ? 0.36 : 0.5;
  const text =
    all <= LABELLED || tone !== 'good'
      ? drawing(
          'text',
          { x: from.x + (to.x - from.x) * at, y: from.y + (to.y - from.y) * at + 4, class: 'mark' },
          caption,
        )
      : null;
  return drawing(
    'g',
    { class: `link ${tone}` },
    drawing('line', { x1: from.x, y1: from.y, x2: to.x, y2: to.y }, drawing('title', {}, `${a} – ${b}: ${caption}`)),
    text,
  );
}

/** Shortens a long name by removing its domain or port, then its middle, because pod names share a prefix. */
function short(name) {
  if (name.length <= MAX_LABEL_LENGTH) return name;
  const host = name.replace(/(\.[a-z].*|:\d+)$/i, '');
  return host.length <= MAX_LABEL_LENGTH ? host : `${host.slice(0, 7)}…${host.slice(-6)}`;
}

function nodeOf(node, { x, y, side, down }, all) {
  const { node: nodeId, connections, self } = node;
  const anchor = side > 0.3 ? 'start' : side < -0.3 ? 'end' : 'middle';
  const beside = anchor === 'start' ? 16 : anchor === 'end' ? -16 : 0;
  const below = anchor === 'middle' ? (down ? 28 : -26) : -1;
  const caption = node.gone ? stateOf(node) : plural(connections ?? 0, 'client');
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
      : drawing('text', { x: x + beside, y: y + below + 15, 'text-anchor': anchor, class: 'caption' }, caption),
  );
}
