/** Draws one cluster metric over the last few minutes as an area chart, stacked by node. */
import { h } from './preact.js';
import { CHART_SPAN_MS, mesh, shadeOf } from './store.js';

const [WIDTH, HEIGHT] = [300, 56];
const MAX_MINUTES = CHART_SPAN_MS / 60_000;

/** `name` selects a series of `mesh.past`, and `show` formats a value. */
export function chart(title, name, show) {
  // The first poll has no rates, which must not look like a drop to zero.
  const past = mesh.past.filter((reading) => reading[name].size > 0);
  const sums = past.map((reading) => [...reading[name].values()].reduce((sum, one) => sum + one, 0));
  const top = Math.max(...sums, 0);
  const last = sums.at(-1);
  const known = past.length > 0;
  return h(
    'section',
    { class: 'tile' },
    h('h2', {}, title),
    h('strong', {}, known ? show(last) : '–'),
    area(past, name, top),
    h(
      'footer',
      {},
      h('span', {}, `${minutes()} min ago`),
      top > 0 ? h('span', {}, `max ${show(top)}`) : null,
      h('span', {}, 'now'),
    ),
  );
}

/** Returns the chart's time span, which grows with the age of the oldest sample. */
const minutes = () => Math.min(MAX_MINUTES, Math.ceil((Date.now() - mesh.past[0].at + 1) / 60_000));

/** Stacks the nodes' series, so the top edge is the cluster total. */
function area(past, name, top) {
  const names = [...new Set(past.flatMap((reading) => [...reading[name].keys()]))].sort();
  const now = Date.now();
  const x = ({ at }) => (WIDTH * (1 - (now - at) / (minutes() * 60_000))).toFixed(1);
  const y = (value) => (HEIGHT - (value / (top || 1)) * (HEIGHT - 2)).toFixed(1);
  let floor = past.map(() => 0);
  const layers = names.map((id) => {
    const roof = past.map((reading, i) => floor[i] + (reading[name].get(id) ?? 0));
    const up = past.map((reading, i) => `${x(reading)} ${y(roof[i])}`);
    const back = past.map((reading, i) => `${x(reading)} ${y(floor[i])}`).reverse();
    floor = roof;
    return h(
      'path',
      { key: id, class: shadeOf(id), d: up.length === 0 ? '' : `M${[...up, ...back].join('L')}Z` },
      h('title', {}, id),
    );
  });
  const frame = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' };
  return h('svg', frame, layers);
}
