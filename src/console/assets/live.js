/**
 * The Live page: subscribes to channels over the WebSocket API and publishes messages. The subscription stays open on
 * other pages and reconnects after an outage.
 */
import { call } from './api.js';
import { byId, card, element } from './dom.js';
import { count, plural, preciseTime } from './format.js';

/** Maximum number of messages on the page. The oldest are removed first. */
const MAX_MESSAGES = 200;
const MAX_MESSAGE_LENGTH = 4000;
const RECONNECT_MS = 2000;
/** The API error code for a temporary failure. */
const TEMPORARY_ERROR = 104;

/** The active subscription as { names, patterns, socket, received }, or null. */
let listening = null;
/** Messages received since the last animation frame, oldest first. They are rendered in one batch. */
let pending = [];

export async function live(root, channel, isNew) {
  if (root.childElementCount === 0) build(root);
  if (channel === '' || !isNew) return;
  byId('publish-channel').value = channel;
  if (listening === null) byId('listen-channels').value = channel;
}

function build(root) {
  const field = (id, name, placeholder) =>
    element('input', { id, name, placeholder, autocomplete: 'off', spellcheck: 'false', required: true });
  const listen = element(
    'form',
    { id: 'listen' },
    element('label', { for: 'listen-channels' }, 'Channels, separated by spaces'),
    field('listen-channels', 'channels', 'user:1001 news'),
    element(
      'div',
      { class: 'line' },
      element(
        'label',
        { class: 'choice' },
        element('input', { type: 'checkbox', id: 'listen-patterns', name: 'patterns' }),
        'Patterns (such as room.*)',
      ),
      element('button', { id: 'listen-button', class: 'main' }, 'Listen'),
    ),
  );
  const send = element(
    'form',
    { id: 'publish' },
    element('label', { for: 'publish-channel' }, 'Channel'),
    field('publish-channel', 'channel', 'user:1001'),
    element('label', { for: 'publish-data' }, 'Message'),
    element('textarea', { id: 'publish-data', name: 'data', rows: 4, spellcheck: 'false' }, 'Hello,World!'),
    element(
      'div',
      { class: 'line' },
      element(
        'label',
        { class: 'choice' },
        element('input', { type: 'checkbox', name: 'binary' }),
        'Binary (Base64-encoded)',
      ),
      element('button', { class: 'main' }, 'Publish'),
    ),
  );
  root.append(
    element('h1', {}, 'Live'),
    element(
      'div',
      { class: 'halves' },
      card(
        'Listen',
        '',
        listen,
        element('p', { id: 'listen-state', class: 'quiet', role: 'status' }, 'Not listening.'),
      ),
      card('Publish', '', send, element('p', { id: 'published', class: 'result', role: 'status' })),
    ),
    element('ol', { id: 'messages', class: 'messages', 'aria-label': 'Messages, newest first' }),
  );
  listen.addEventListener('submit', (event) => {
    event.preventDefault();
    if (listening !== null) return stop('Not listening.');
    const form = new FormData(listen);
    listening = {
      names: form.get('channels').trim().split(/\s+/),
      patterns: form.get('patterns') !== null,
      received: 0,
    };
    toggle(true);
    open();
  });
  send.addEventListener('submit', publish);
}

function open() {
  const subscription = listening;
  if (subscription === null) return;
  const method = subscription.patterns ? 'mesh.psubscribe' : 'mesh.subscribe';
  const socket = new WebSocket(`${location.protocol === 'https:' ? 'wss' : 'ws'}://${location.host}/ws/v1`);
  subscription.socket = socket;
  if (subscription.received === 0) setStatus('Connecting …');
  let subscribed = false;
  socket.onopen = () =>
    socket.send(JSON.stringify({ m: method, p: { [subscription.patterns ? 'p' : 'c']: subscription.names }, i: 1 }));
  socket.onmessage = ({ data }) => {
    const message = JSON.parse(data);
    if (message.e === method) onMessage(message.p);
    else if (message.e === 'gap') onGap(message.p);
    // The node has restarted but is not ready yet.
    else if (message.E?.c === TEMPORARY_ERROR) socket.close();
    else if (message.i === 1 && message.E !== null) stop(message.E.m, true);
    else if (message.i === 1) {
      subscribed = true;
      setStatus(`Listening to ${subscription.names.join(', ')}. This page counts as a subscriber.`);
    }
  };
  socket.onclose = ({ code }) => {
    if (listening !== subscription) return;
    if (code === 1008) return stop('The login is no longer valid. Reload the page to log in again.', true);
    setStatus(
      subscribed
        ? 'Disconnected. Messages published in the meantime will be missed. Reconnecting …'
        : 'The node is not responding. Retrying …',
      true,
    );
    setTimeout(() => reconnect(subscription), RECONNECT_MS);
  };
}

/** Checks the credentials over HTTP first, because browsers do not report why a WebSocket handshake failed. */
async function reconnect(subscription) {
  if (listening !== subscription) return;
  const { status } = await call('/v1/version').catch((error) => error);
  if (listening !== subscription) return;
  if (status === 401) stop('The login is no longer valid. Reload the page to log in again.', true);
  else open();
}

function stop(text, bad = false) {
  const open = listening?.socket;
  listening = null;
  open?.close();
  toggle(false);
  setStatus(text, bad);
}

function toggle(on) {
  byId('listen-button').textContent = on ? 'Stop' : 'Listen';
  byId('listen-channels').readOnly = on;
  byId('listen-patterns').disabled = on;
}

function setStatus(text, bad = false) {
  byId('listen-state').textContent = text;
  byId('listen-state').className = bad ? 'bad-text' : 'quiet';
}

function onMessage(message) {
  listening.received++;
  if (pending.push({ ...message, at: new Date() }) === 1) requestAnimationFrame(show);
  if (pending.length > MAX_MESSAGES) pending.splice(1, 1);
}

function onGap({ c }) {
  const text = c === undefined ? 'Messages may have been missed.' : `Messages on ${c} were missed.`;
  const at = element('time', {}, preciseTime(new Date()));
  byId('messages').prepend(element('li', { class: 'bad-text' }, at, text));
}

function show() {
  const list = byId('messages');
  const drawn = pending.reverse().map(({ c, d, t, at }) => {
    const text =
      d.length > MAX_MESSAGE_LENGTH ? `${d.slice(0, MAX_MESSAGE_LENGTH)}… (${count(d.length)} characters)` : d;
    const kind = t === 'binary' ? element('small', {}, 'binary (Base64)') : null;
    return element(
      'li',
      {},
      element('time', {}, preciseTime(at)),
      element('b', { class: 'mono' }, c),
      kind,
      element('pre', {}, text),
    );
  });
  pending = [];
  list.prepend(...drawn);
  while (list.childElementCount > MAX_MESSAGES) list.lastElementChild.remove();
  // The socket may have closed since these messages arrived.
  if (listening?.socket.readyState === WebSocket.OPEN)
    setStatus(`Listening to ${listening.names.join(', ')}: ${plural(listening.received, 'message')} received.`);
}

async function publish(event) {
  event.preventDefault();
  const form = new FormData(event.target);
  const button = event.target.querySelector('button');
  const result = byId('published');
  button.disabled = true;
  try {
    const t = form.get('binary') ? 'binary' : 'text';
    const { s, f, u } = await call('/v1/mesh/publish', { c: form.get('channel').trim(), d: form.get('data'), t });
    const got = s === 0 ? 'Not delivered' : `Delivered to ${plural(s, 'subscriber')}`;
    const lost = f > 0 ? `; failed for ${count(f)}` : s === 0 ? ': the channel has no subscribers' : '';
    const unconfirmed = u?.length > 0 ? ` Not confirmed in time by ${u.join(', ')}.` : '';
    result.textContent = `${got}${lost}.${unconfirmed}`;
    result.className = f > 0 ? 'result warn-text' : 'result';
  } catch (error) {
    result.textContent = error.message;
    result.className = 'result bad-text';
  } finally {
    button.disabled = false;
  }
}
