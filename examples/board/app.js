/** A shared board. One map holds the notes, and another holds the cursors. */
import { Centrifuge } from 'centrifuge';

const SEND_INTERVAL_MS = 50;
const query = new URLSearchParams(location.search);
const name = query.get('name') ?? 'Guest';
const node = Number(query.get('node') ?? 1);
const form = document.querySelector('form');
const showStatus = (text) => (form.querySelector('output').textContent = text);
const showError = ({ message }) => showStatus(`The change was not saved: ${message}`);

// The ports of the nodes of `lumesh demo` are 10 apart.
const client = new Centrifuge(`ws://127.0.0.1:${globalThis.FIRST_PORT + 10 * (node - 1)}/connection/websocket`);
let clientId = '';
client.on('connecting', () => showStatus('Connecting'));
client.on('connected', (context) => {
  clientId = context.client;
  showStatus(`${name} on node ${node}`);
});

/** Subscribes to a map, and keeps one element on the page for each key. `prepare` is called for each new element. */
function showMap(channel, template, prepare) {
  const elements = new Map();
  const remove = (key) => {
    elements.get(key)?.remove();
    elements.delete(key);
  };
  const set = ({ key, data }) => {
    if (!elements.has(key)) {
      elements.set(key, document.body.appendChild(template.content.firstElementChild.cloneNode(true)));
      prepare(elements.get(key), key);
    }
    // Other clients wrote the value, so it can have any shape.
    const element = elements.get(key);
    element.firstElementChild.textContent = data?.text;
    Object.assign(element.style, { left: `${Number(data?.x)}px`, top: `${Number(data?.y)}px` });
  };
  const subscription = client.newMapSubscription(channel);
  // `sync` has the whole map. It comes first, and again whenever missed changes cannot be recovered.
  subscription.on('sync', ({ entries }) => {
    for (const key of elements.keys()) remove(key);
    entries.forEach(set);
  });
  subscription.on('update', (change) => (change.removed ? remove(change.key) : set(change)));
  subscription.subscribe();
  return subscription;
}

/** Returns a function that sends only the latest value of each interval. */
function throttled(send) {
  let latest;
  let isWaiting = false;
  return (value) => {
    latest = value;
    if (isWaiting) return;
    isWaiting = true;
    setTimeout(() => {
      isWaiting = false;
      send(latest);
    }, SEND_INTERVAL_MS);
  };
}

const notes = showMap('board:demo', document.querySelector('#note'), (note, key) => {
  const text = note.firstElementChild;
  const move = throttled(
    (place) => note.isConnected && notes.publish(key, { text: text.textContent, ...place }).catch(showError),
  );
  note.querySelector('button').onclick = () => notes.remove(key).catch(showError);
  note.onpointerdown = (start) => {
    if (start.target.matches('button')) return;
    const { x, y } = note.getBoundingClientRect();
    note.setPointerCapture(start.pointerId);
    note.onpointermove = (now) => move({ x: x + now.x - start.x, y: y + now.y - start.y });
  };
  note.onlostpointercapture = () => (note.onpointermove = null);
});

/** The key of the note in the form. A second attempt uses the same key, so it cannot add the note twice. */
let draftKey = crypto.randomUUID();
form.oninput = () => (draftKey = crypto.randomUUID());
form.onsubmit = (event) => {
  event.preventDefault();
  const key = draftKey;
  const count = document.querySelectorAll('.note').length % 12;
  const place = { x: 24 + 180 * (count % 4), y: 84 + 110 * Math.floor(count / 4) };
  notes
    .publish(key, { text: form.elements.text.value, ...place })
    .then(() => key === draftKey && form.reset(), showError);
};

const cursors = showMap(
  'cursor:demo',
  document.querySelector('#cursor'),
  (cursor, key) => (cursor.hidden = key === clientId),
);
// The server replaces the key with the client ID. A lost position needs no retry, because the next one replaces it.
const moveCursor = throttled(
  (place) => cursors.state === 'subscribed' && cursors.publish('me', { text: name, ...place }).catch(() => {}),
);
document.onpointermove = ({ x, y }) => moveCursor({ x, y });

client.connect();
