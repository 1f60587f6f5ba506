/**
 * Shows each price as it arrives. The node skips outdated prices and sends the latest ones after a subscribe, so the page
 * only has to replace a connection that has become silent.
 */
import { addRow, resetCharts, showPrice } from './table.js';

const SERVER = new URLSearchParams(location.search).get('server') ?? 'ws://127.0.0.1:6790';
const PING_AFTER_MS = 2000;
const RECONNECT_AFTER_MS = 6000;

async function loadSymbols() {
  for (;;) {
    const response = await fetch('symbols', { signal: AbortSignal.timeout(RECONNECT_AFTER_MS) }).catch(() => null);
    if (response?.ok) return response.json();
    await new Promise((resolve) => setTimeout(resolve, 500 + Math.random() * 2000));
  }
}

const symbols = await loadSymbols();
for (const symbol of symbols) addRow(symbol);
let socket;
let heardAt;

function showStatus(text) {
  document.querySelector('#status').textContent = text;
  document.querySelector('#status').className = `badge ${text === 'Live' ? 'good' : 'warn'}`;
  document.body.classList.toggle('offline', text !== 'Live');
}

function connect() {
  if (socket) {
    socket.onmessage = socket.onclose = null;
    socket.close();
    resetCharts();
    showStatus('Reconnecting…');
  }
  heardAt = Date.now();
  socket = new WebSocket(SERVER);
  const channels = symbols.map((symbol) => `ticker:${symbol}`);
  socket.onopen = () => socket.send(JSON.stringify({ op: 'subscribe', channels }));
  socket.onclose = () => showStatus('Reconnecting…');
  socket.onmessage = ({ data }) => {
    heardAt = Date.now();
    const message = JSON.parse(data);
    if (message.op === 'tick') showPrice(message);
    else if (message.error) socket.close();
    else if (message.op === 'subscribe') showStatus('Live');
  };
}

// A sleeping phone loses its connection without a close event. The first check after it wakes notices the silence.
setInterval(() => {
  const silentMs = Date.now() - heardAt;
  // The random delay spreads out the clients of a node that has stopped.
  const isRetryDue = socket.readyState === WebSocket.CLOSED && Math.random() < 0.5;
  if (isRetryDue || silentMs > RECONNECT_AFTER_MS) connect();
  else if (silentMs > PING_AFTER_MS && socket.readyState === WebSocket.OPEN) socket.send('{"op":"ping"}');
}, 1000);
connect();
