/** Draws the prices, their trends, and the prices that the node has skipped for this page. */
const TREND_MS = 15_000;
/** The number of published prices that the Delivery column shows. */
const DELIVERY_MARKS = 24;
const priceFormat = new Intl.NumberFormat('en-US', { minimumFractionDigits: 2 });
const timeFormat = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium' });

/** The table row and the recent prices of each symbol. */
const markets = new Map();

export function addRow(symbol) {
  const row = document.querySelector('template').content.firstElementChild.cloneNode(true);
  row.cells[0].textContent = symbol;
  document.querySelector('tbody').append(row);
  markets.set(symbol, { row, ticks: [] });
}

/** Starts the charts again, so that the prices from a time without a connection do not count as skipped. */
export function resetCharts() {
  for (const market of markets.values()) market.ticks = [];
}

export function showPrice(tick) {
  const { row, ticks } = markets.get(tick.symbol);
  // The numbers start again when the backend restarts.
  if (tick.sequence <= ticks.at(-1)?.sequence) ticks.length = 0;
  ticks.push(tick);
  while (ticks[0].time < tick.time - TREND_MS) ticks.shift();
  row.querySelector('.price').textContent = priceFormat.format(tick.price);
  row.querySelector('time').dateTime = new Date(tick.time).toISOString();
  row.querySelector('time').textContent = timeFormat.format(tick.time);
}

function drawTrend({ row, ticks }) {
  const latest = ticks.at(-1);
  const percent = (latest.price / ticks[0].price - 1) * 100;
  const [style, arrow] = { 1: ['good', '▲ '], 0: ['', ''], '-1': ['bad', '▼ '] }[Math.sign(percent.toFixed(2))];
  row.className = style;
  row.querySelector('.change').textContent = `${arrow}${Math.abs(percent).toFixed(2)}%`;

  const prices = ticks.map(({ price }) => price);
  const highest = Math.max(...prices);
  const range = highest - Math.min(...prices) || 1;
  const points = ticks.map(({ time, price }) => [1 - (latest.time - time) / TREND_MS, (highest - price) / range]);
  row.querySelector('.trend').setAttribute('points', points.join(' '));
}

/** Draws a tall mark for each received price, and a short mark for each skipped one. */
function drawDelivery({ row, ticks }) {
  const sequences = new Set(ticks.map(({ sequence }) => sequence));
  const first = ticks.at(-1).sequence - DELIVERY_MARKS + 1;
  let [received, skipped] = ['', ''];
  for (let x = Math.max(0, ticks[0].sequence - first); x < DELIVERY_MARKS; x++) {
    if (sequences.has(first + x)) received += `M${x} 2v6`;
    else skipped += `M${x} 4.2v1.6`;
  }
  row.querySelector('.received').setAttribute('d', received);
  row.querySelector('.skipped').setAttribute('d', skipped);
}

function drawCharts() {
  for (const market of markets.values()) {
    if (market.ticks.length === 0) continue;
    drawTrend(market);
    drawDelivery(market);
  }
}

/** Uses the backend's timestamps, because prices can arrive in bursts. */
function showRates() {
  let [published, received] = [0, 0];
  for (const { ticks } of markets.values()) {
    const seconds = ticks.length > 1 ? (ticks.at(-1).time - ticks[0].time) / 1000 : 0;
    if (seconds < 0.5) return;
    published += (ticks.at(-1).sequence - ticks[0].sequence) / seconds;
    received += (ticks.length - 1) / seconds;
  }
  if (published === 0) return;
  document.querySelector('#published').textContent = Math.round(published);
  document.querySelector('#received').textContent = Math.round(received);
  document.querySelector('#skipped').textContent = `${Math.round((1 - received / published) * 100)}%`;
}

setInterval(drawCharts, 250);
setInterval(showRates, 1000);
