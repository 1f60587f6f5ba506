/** Listening to channels over the WebSocket API, and publishing. It goes on while other pages are looked at, and when the node is back. */
import { call } from './api.js';
import { byId, card, element } from './dom.js';
import { count, plural } from './format.js';

/** Messages kept on the page; older ones are forgotten. */
const KEPT = 200;
const LONGEST = 4000;
const AGAIN_MS = 2000;
/** The API's error for what may work a moment later. */
const NOT_NOW = 104;

const clock = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});

/** What is listened to: { names, patterns, socket, heard }; null while nothing is. */
let listening = null;
/** Messages of this frame, newest last; they are drawn together, however many come. */
let fresh = [];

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
        'patterns, as in room.*',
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
        'binary, written as base64',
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
    listening = { names: form.get('channels').trim().split(/\s+/), patterns: form.get('patterns') !== null, heard: 0 };
    toggle(true);
    open();
  });
  send.addEventListener('submit', publish);
}

function open() {
  const mine = listening;
  if (mine === null) return;
  const method = mine.patterns ? 'mesh.psubscribe' : 'mesh.subscribe';
  const socket = new WebSocket(`${location.protocol === 'https:' ? 'wss' : 'ws'}://${location.host}/ws/v1`);
  mine.socket = socket;
  if (mine.heard === 0) say('Connecting …');
  let subscribed = false;
  socket.onopen = () =>
    socket.send(JSON.stringify({ m: method, p: { [mine.patterns ? 'p' : 'c']: mine.names }, i: 1 }));
  socket.onmessage = ({ data }) => {
    const message = JSON.parse(data);
    if (message.e === method) arrived(message.p);
    else if (message.e === 'gap') missed(message.p);
    // It is up again, but not ready yet.
    else if (message.E?.c === NOT_NOW) socket.close();
    else if (message.i === 1 && message.E !== null) stop(message.E.m, true);
    else if (message.i === 1) {
      subscribed = true;
      say(`Listening to ${mine.names.join(', ')}. This page counts as a subscriber.`);
    }
  };
  socket.onclose = ({ code }) => {
    if (listening !== mine) return;
    if (code === 1008) return stop('The login is no longer valid. Reload the page to log in again.', true);
    say(
      subscribed
        ? 'Cut off. What was published meanwhile is missed. Trying again …'
        : 'The node does not answer. Trying again …',
      true,
    );
    setTimeout(() => openAgain(mine), AGAIN_MS);
  };
}

/** A browser does not tell why it has no WebSocket; a call does. */
async function openAgain(mine) {
  if (listening !== mine) return;
  const { status } = await call('/v1/version').catch((refusal) => refusal);
  if (listening !== mine) return;
  if (status === 401) stop('The login is no longer valid. Reload the page to log in again.', true);
  else open();
}

function stop(text, bad = false) {
  const open = listening?.socket;
  listening = null;
  open?.close();
  toggle(false);
  say(text, bad);
}

function toggle(on) {
  byId('listen-button').textContent = on ? 'Stop' : 'Listen';
  byId('listen-channels').readOnly = on;
  byId('listen-patterns').disabled = on;
}

function say(text, bad = false) {
  byId('listen-state').textContent = text;
  byId('listen-state').className = bad ? 'bad-text' : 'quiet';
}

function arrived(message) {
  listening.heard++;
  if (fresh.push({ ...message, at: new Date() }) === 1) requestAnimationFrame(show);
  if (fresh.length > KEPT) fresh.splice(1, 1);
}

function missed({ c }) {
  const text = c === undefined ? 'Messages may have been missed.' : `Messages of ${c} were missed.`;
  const at = element('time', {}, clock.format(new Date()));
  byId('messages').prepend(element('li', { class: 'bad-text' }, at, text));
}

function show() {
  const list = byId('messages');
  const drawn = fresh.reverse().map(({ c, d, t, at }) => {
    const text = d.length > LONGEST ? `${d.slice(0, LONGEST)}… (${count(d.length)} characters)` : d;
    const kind = t === 'binary' ? element('small', {}, 'binary, as base64') : null;
    return element(
      'li',
      {},
      element('time', {}, clock.format(at)),
      element('b', { class: 'mono' }, c),
      kind,
      element('pre', {}, text),
    );
  });
  fresh = [];
  list.prepend(...drawn);
  while (list.childElementCount > KEPT) list.lastElementChild.remove();
  // It may have been cut off since they came.
  if (listening?.socket.readyState === WebSocket.OPEN)
    say(`Listening to ${listening.names.join(', ')}: ${plural(listening.heard, 'message')} so far.`);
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
    const got = s === 0 ? 'Nobody got it' : `${plural(s, 'subscriber')} got it`;
    const lost = f > 0 ? `, ${count(f)} could not` : s === 0 ? ': nobody subscribes to that channel' : '';
    const silent = u?.length > 0 ? ` No word in time from ${u.join(', ')}.` : '';
    result.textContent = `${got}${lost}.${silent}`;
    result.className = f > 0 ? 'result warn-text' : 'result';
  } catch (refusal) {
    result.textContent = refusal.message;
    result.className = 'result bad-text';
  } finally {
    button.disabled = false;
  }
}
