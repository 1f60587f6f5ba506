/** Draws the cluster topology with the round-trip time of each link. */

import { duration, plural } from './format.js';
import { shortLabels } from './node-labels.js';
import { h } from './preact.js';
import { mesh, stateOf, toneOf } from './store.js';

const HEIGHT = 290;
/** Above this number of nodes, only slow or broken links are drawn. */
const ALL_LINKS = 16;
const LABELLED = 5;
const SLOW_MS = 50;
/** The distance between a node and a label beside it. */
const LABEL_GAP = 16;

/** The positions of up to four nodes, by their number. Their labels are centered above or below them. */
const ROWS = [
  [],
  [[180, 145]],
  [
    [90, 145],
    [270, 145],
  ],
  [
    [180, 60],
    [270, 230],
    [90, 230],
  ],
  [
    [90, 60],
    [270, 60],
    [270, 230],
    [90, 230],
  ],
];

/** Returns the width of the diagram, its font size, the maximum width of a node's label, and the place of each node. */
function layoutOf(count) {
  if (count < ROWS.length) {
    const places = ROWS[count].map(([x, y]) => ({ x, y, side: 0, down: y >= HEIGHT / 2 }));
    return { width: 360, fontSize: 13, labelWidth: 166, places };
  }
  // More nodes form an ellipse that starts at the top, with their labels outside it.
  const [width, radiusX, radiusY] = [500, 120, 98];
  // A phone scales this wider diagram down too far for the usual font.
  const fontSize = matchMedia('(max-width: 40rem)').matches ? 17 : 14;
  const places = Array.from({ length: count }, (_, i) => {
    const angle = -Math.PI / 2 + (2 * Math.PI * i) / count;
    const [side, down] = [Math.cos(angle), Math.sin(angle)];
    return { x: width / 2 + side * radiusX, y: HEIGHT / 2 + down * radiusY, side, down: down > 0 };
  });
  return { width, fontSize, labelWidth: width / 2 - radiusX - LABEL_GAP - 6, places };
}

/** Returns a function that tells whether a label fits the layout, in the font of `.topology .name`. */
function fitsIn({ labelWidth, fontSize }) {
  const context = document.createElement('canvas').getContext('2d');
  if (context === null) throw new Error('the browser cannot measure text');
  context.font = `600 ${fontSize}px ${getComputedStyle(document.body).fontFamily}`;
  return (text) => context.measureText(text).width <= labelWidth;
}

/** `links` is the result of `links.list`. */
export function topology(links) {
  const nodes = [...mesh.nodes]
    .filter(({ gone }) => !gone || gone.ageSeconds < 600)
    .sort((a, b) => (a.node < b.node ? -1 : 1));
  const names = nodes.map(({ node }) => node);
  const layout = layoutOf(nodes.length);
  const labels = shortLabels(names, fitsIn(layout));
  const places = new Map(names.map((name, i) => [name, { ...layout.places[i], label: labels.get(name) }]));
  const pairs = pairsOf(links).filter(({ a, b }) => places.has(a) && places.has(b));
  const shown = nodes.length > ALL_LINKS ? pairs.filter(({ tone }) => tone !== 'good') : pairs;
  const label = `${nodes.length} nodes, ${pairs.filter(({ tone }) => tone === 'bad').length} broken links`;
  return h(
    'div',
    { class: 'topology' },
    h(
      'svg',
      { viewBox: `0 0 ${layout.width} ${HEIGHT}`, 'font-size': layout.fontSize, role: 'img', 'aria-label': label },
      shown.map((pair) => linkOf(pair, places, nodes.length)),
      nodes.map((node) => nodeOf(node, places.get(node.node), nodes.length)),
    ),
  );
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
  const caption = tone === 'bad' ? 'no link' : through ? 'indirect' : duration(ms);
  const title = `${a} – ${b}: ${caption === 'indirect' ? `via ${through}` : caption}`;
  // With an even number of nodes, lines cross in the center, so their labels are moved away from it.
  const crossesCenter = all > 2 && all % 2 === 0 && Math.abs((from.y + to.y) / 2 - HEIGHT / 2) < 1 && from.x !== to.x;
  const at = crossesCenter ? 0.28 : 0.5;
  const text =
    all <= LABELLED || tone !== 'good'
      ? h('text', { x: from.x + (to.x - from.x) * at, y: from.y + (to.y - from.y) * at + 4, class: 'mark' }, caption)
      : null;
  return h(
    'g',
    { key: `${a} ${b}`, class: `link ${tone}` },
    h('title', {}, title),
    h('line', { x1: from.x, y1: from.y, x2: to.x, y2: to.y }),
    text,
  );
}

function nodeOf(node, { x, y, side, down, label }, all) {
  const { node: nodeId, connections, self } = node;
  const anchor = side > 0.3 ? 'start' : side < -0.3 ? 'end' : 'middle';
  const beside = anchor === 'start' ? LABEL_GAP : anchor === 'end' ? -LABEL_GAP : 0;
  const below = anchor === 'middle' ? (down ? 28 : -31) : -1;
  const caption = node.gone ? stateOf(node) : plural(connections ?? 0, 'client');
  return h(
    'g',
    { key: nodeId, class: `node ${toneOf(node)}${self ? ' self' : ''}` },
    h('title', {}, `${nodeId}: ${stateOf(node)}`),
    h('circle', { cx: x, cy: y, r: all > ALL_LINKS ? 5 : 9 }),
    h('text', { x: x + beside, y: y + below, 'text-anchor': anchor, class: 'name' }, label),
    all > ALL_LINKS
      ? null
      : h('text', { x: x + beside, y: y + below + 15, 'text-anchor': anchor, class: 'caption' }, caption),
  );
}
