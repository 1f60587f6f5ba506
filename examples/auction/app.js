/** The page of one lot. It shows the lot's map, and sends bids to the script's `on_rpc`. */
import { Centrifuge } from 'centrifuge';

const NEW_LOT = { price: 1000, seconds: 40 };
const INCREMENT = 100;
const query = new URLSearchParams(location.search);
const user = query.get('user') || 'Ann';
const id = query.get('lot') || 'lot-1';
const $ = (selector) => document.querySelector(selector);
const dollars = (cents) => (cents / 100).toLocaleString('en-US', { style: 'currency', currency: 'USD' });
const showError = ({ message }) => ($('#error').textContent = message);

async function post(path, body) {
  const response = await fetch(path, { method: 'POST', body: JSON.stringify(body) });
  const result = await response.json();
  if (!response.ok) throw new Error(result.error);
  return result;
}

/** The state of the lot, or undefined until it has been opened. */
let lot;
/** The server's clock minus the browser's, because the end of a lot is a time of the server. */
let clockOffset = 0;

function showCountdown() {
  const seconds = lot?.status === 'open' ? Math.max(0, Math.round((lot.ends_at - Date.now() - clockOffset) / 1000)) : 0;
  $('#countdown').textContent = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

function summary() {
  if (lot === undefined) return 'This lot has not been opened yet.';
  if (lot.status === 'unsold') return 'The lot has ended without a bid.';
  if (lot.status === 'closed') return 'The bidding has ended.';
  if (lot.status === 'sold') return lot.bidder === user ? 'You have won the lot.' : `Sold to ${lot.bidder}.`;
  if (lot.bidder === undefined) return 'Nobody has bid yet.';
  return lot.bidder === user ? 'You have the highest bid.' : `${lot.bidder} has the highest bid.`;
}

function show(state) {
  const addedSeconds = state && lot ? Math.ceil((state.ends_at - lot.ends_at) / 1000) : 0;
  lot = state;
  $('#open').hidden = lot !== undefined;
  $('dl').hidden = lot === undefined;
  $('form').hidden = lot?.status !== 'open';
  $('#next').hidden = lot === undefined || lot.status === 'open';
  $('#summary').textContent = summary();
  $('#notice').textContent = addedSeconds > 0 ? `The bid added ${addedSeconds} s.` : '';
  $('#error').textContent = '';
  if (lot === undefined) return;
  $('#price').textContent = dollars(lot.price);
  $('input').min = (lot.price + 1) / 100;
  // Keep a higher amount that the user is typing.
  if (!$('input').validity.valid) $('input').value = ((lot.price + INCREMENT) / 100).toFixed(2);
  showCountdown();
}

const rival = user === 'Bob' ? 'Ann' : 'Bob';
const nextId = id.replace(/(?:-(\d+))?$/, (_, number = 1) => `-${Number(number) + 1}`);
$('h1').textContent = id;
$('#rival').textContent = `Bid as ${rival} in another tab`;
$('#rival').href = `?${new URLSearchParams({ lot: id, user: rival })}`;
$('#next').href = `?${new URLSearchParams({ lot: nextId, user })}`;

const { websocket, token, now } = await post('/login', { user });
clockOffset = now - Date.now();
const client = new Centrifuge(websocket, { token, getToken: async () => (await post('/login', { user })).token });
client.on('connecting', () => ($('#connection').textContent = 'Connecting'));
client.on('connected', () => ($('#connection').textContent = `Bidding as ${user}`));
client.on('disconnected', ({ reason }) => ($('#connection').textContent = `Disconnected: ${reason}`));

const subscription = client.newMapSubscription(`lot:${id}`);
// `sync` has the whole map. It comes first, and again whenever missed changes cannot be recovered.
subscription.on('sync', ({ entries }) => show(entries[0]?.data));
subscription.on('update', ({ data, removed }) => show(removed ? undefined : data));
subscription.on('unsubscribed', ({ reason }) => showError({ message: reason }));
subscription.subscribe();
client.connect();

$('#open').onclick = () => post('/lots', { lot: id, ...NEW_LOT }).catch(showError);
$('form').onsubmit = (event) => {
  event.preventDefault();
  client.rpc('bid', { lot: id, amount: Math.round($('input').valueAsNumber * 100) }).catch(showError);
};
setInterval(showCountdown, 200);
