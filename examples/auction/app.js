/** The page of one lot. It shows the lot's map, and sends bids to the script's `on_rpc`. */
import { Centrifuge } from 'centrifuge';

const NEW_LOT = { price: 1000, seconds: 40 };
const INCREMENT = 100;
/** Stands in for a catalog. Each `id` names a picture in items.svg. */
const ITEMS = [
  { id: 'vase', title: 'Glazed stoneware vase', details: 'Thrown by hand, with a sea-green glaze. 32 cm high.' },
  { id: 'lamp', title: 'Brass table lamp', details: 'Rewired, with its original linen shade. 48 cm high.' },
  { id: 'clock', title: 'Walnut mantel clock', details: 'An eight-day movement, with its key. 24 cm high.' },
];
const query = new URLSearchParams(location.search);
const user = query.get('user') || 'Ann';
const id = query.get('lot') || 'lot-1';
const $ = (selector) => document.querySelector(selector);
const dollars = (cents) => (cents / 100).toLocaleString('en-US', { style: 'currency', currency: 'USD' });
const showError = ({ message }) => ($('#error').textContent = message);

async function post(path, body) {
  const response = await fetch(path, {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(15_000),
  });
  const result = await response.json();
  if (!response.ok) throw new Error(result.error);
  return result;
}

/** The state of the lot, or undefined until it has been opened. */
let lot;
/** The server's clock minus the browser's, because the end of a lot is a time of the server. */
let clockOffset = 0;
let hasBid = false;

function showCountdown() {
  const seconds = lot?.status === 'open' ? Math.max(0, Math.round((lot.ends_at - Date.now() - clockOffset) / 1000)) : 0;
  $('#countdown').textContent = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

/** Returns the style and the text of the banner. */
function summary() {
  if (lot === undefined) return ['', 'This lot has not been opened yet.'];
  const isHighest = lot.bidder === user;
  if (lot.status === 'unsold') return ['', 'The lot has ended without a bid.'];
  if (lot.status === 'closed') return ['', 'The bidding has ended.'];
  if (lot.status === 'sold') return isHighest ? ['good', 'You have won the lot.'] : ['', `Sold to ${lot.bidder}.`];
  if (lot.bidder === undefined) return ['', 'Nobody has bid yet.'];
  if (isHighest) return ['good', 'You have the highest bid.'];
  return hasBid ? ['bad', `${lot.bidder} has outbid you.`] : ['', `${lot.bidder} has the highest bid.`];
}

function showBids(bids) {
  $('#no-bids').hidden = bids.length > 0;
  $('tbody').replaceChildren();
  for (const { bidder, price, at } of bids) {
    const row = $('tbody').insertRow();
    const cells = [bidder === user ? `${bidder} (you)` : bidder, new Date(at).toLocaleTimeString(), dollars(price)];
    for (const text of cells) row.insertCell().textContent = text;
  }
}

const enteredAmount = () => Math.round($('input').valueAsNumber * 100);

/** A rival's bid disables the button. It never changes the amount, because the user may be about to click. */
function checkAmount() {
  const isEnough = enteredAmount() > lot.price;
  $('#bid').disabled = !isEnough;
  $('#hint').textContent = isEnough || lot.bidder === user ? '' : `Enter more than ${dollars(lot.price)}.`;
}

function suggestAmount(increment) {
  $('input').value = ((lot.price + increment) / 100).toFixed(2);
  checkAmount();
}

function show(state) {
  const previous = lot;
  lot = state;
  const addedSeconds = previous && lot ? Math.ceil((lot.ends_at - previous.ends_at) / 1000) : 0;
  const bids = lot?.bids ?? [];
  hasBid ||= bids.some(({ bidder }) => bidder === user);
  const [style, text] = summary();
  $('#summary').className = `banner ${style}`;
  $('#summary').textContent = text;
  $('#open').hidden = lot !== undefined;
  $('dl').hidden = lot === undefined;
  $('form').hidden = lot?.status !== 'open';
  $('#next').hidden = lot === undefined || lot.status === 'open';
  $('#notice').textContent = addedSeconds > 0 ? `The bid added ${addedSeconds} s.` : '';
  $('#error').textContent = '';
  showBids(bids);
  if (lot === undefined) return;
  $('#price-label').textContent = lot.bidder === undefined ? 'Starting price' : 'Highest bid';
  $('#price').textContent = dollars(lot.price);
  if (previous === undefined) suggestAmount(INCREMENT);
  else checkAmount();
  showCountdown();
}

const rival = user === 'Bob' ? 'Ann' : 'Bob';
const number = Number(/-(\d{1,9})$/.exec(id)?.[1] ?? 1);
const nextId = id.replace(/(-\d{1,9})?$/, `-${number + 1}`);
const item = ITEMS.find((one) => one.id === id) ?? ITEMS.at((number - 1) % ITEMS.length);
$('h1').textContent = item.title;
$('#details').textContent = item.details;
$('use').setAttribute('href', `items.svg#${item.id}`);
$('#lot').textContent = id;
$('#rival').textContent = `Bid as ${rival} in another tab`;
$('#rival').href = `?${new URLSearchParams({ lot: id, user: rival })}`;
$('#next').href = `?${new URLSearchParams({ lot: nextId, user })}`;

async function logIn() {
  for (;;) {
    const session = await post('/login', { user }).catch((error) => void showError(error));
    if (session) return session;
    await new Promise((resolve) => setTimeout(resolve, 500 + Math.random() * 2000));
  }
}

const { websocket, token, now } = await logIn();
clockOffset = now - Date.now();
const client = new Centrifuge(websocket, { token, getToken: async () => (await post('/login', { user })).token });
const showConnection = (style, textContent) =>
  Object.assign($('#connection'), { className: `badge ${style}`, textContent });
client.on('connecting', () => showConnection('warn', 'Connecting'));
client.on('connected', () => showConnection('good', `Bidding as ${user}`));
client.on('disconnected', ({ reason }) => showConnection('bad', `Disconnected: ${reason}`));

const subscription = client.newMapSubscription(`lot:${id}`);
// `sync` has the whole map. It comes first, and again whenever missed changes cannot be recovered.
subscription.on('sync', ({ entries }) => show(entries[0]?.data));
subscription.on('update', ({ data, removed }) => show(removed ? undefined : data));
subscription.on('unsubscribed', ({ reason }) => showError({ message: reason }));
subscription.subscribe();
client.connect();

$('#open').onclick = () => post('/lots', { lot: id, ...NEW_LOT }).catch(showError);
$('input').oninput = checkAmount;
for (const button of document.querySelectorAll('#increments button'))
  button.onclick = () => suggestAmount(Number(button.value));
$('form').onsubmit = (event) => {
  event.preventDefault();
  client.rpc('bid', { lot: id, amount: enteredAmount() }).catch(showError);
};
setInterval(showCountdown, 200);
