/**
 * The Live page: subscribes to channels and publishes messages. The subscription stays open on other pages and
 * reconnects after an outage.
 */
import { call, RequestError, subscribe } from './api.js';
import { byId, card, element } from './dom.js';
import { count, plural, preciseTime } from './format.js';

/** Maximum number of messages on the page. The oldest are removed first. */
const MAX_MESSAGES = 200;
const MAX_MESSAGE_LENGTH = 4000;
const RECONNECT_MS = 2000;

/** The active subscription as { names, patterns, controller, isSubscribed, received }, or null. */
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
    keepListening(listening);
  });
  send.addEventListener('submit', publish);
  // A page in the back/forward cache would keep its connection.
  addEventListener('pagehide', () => listening?.controller.abort());
}

async function keepListening(subscription) {
  setStatus('Connecting …');
  while (listening === subscription) {
    const error = await readStream(subscription).catch((thrown) => {
      if (thrown instanceof RequestError) return thrown;
      throw thrown;
    });
    if (listening !== subscription) return;
    if (error?.status === 401) return stop('The login is no longer valid. Reload the page to log in again.', true);
    if (error?.status === 403 || error?.status === 413) return stop(error.message, true);
    setStatus(
      subscription.isSubscribed
        ? 'Disconnected. Messages published in the meantime will be missed. Reconnecting …'
        : `${error?.message ?? 'The node is not responding.'} Retrying …`,
      true,
    );
    subscription.isSubscribed = false;
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS * (0.5 + Math.random())));
  }
}

async function readStream(subscription) {
  const method = subscription.patterns ? 'subscribePatterns' : 'subscribe';
  const params = { [subscription.patterns ? 'patterns' : 'channels']: subscription.names };
  subscription.controller = new AbortController();
  for await (const message of subscribe(method, params, subscription.controller)) {
    if (listening !== subscription) break;
    if (message.method === 'message') onMessage(message.params);
    else if (message.method === 'gap') onGap(message.params);
    // The node has restarted but is not ready yet.
    else if (message.error?.data.retry) break;
    else if (message.error) stop(message.error.message, true);
    else if (message.id === 1) {
      subscription.isSubscribed = true;
      setStatus(`Listening to ${subscription.names.join(', ')}. This page counts as a subscriber.`);
    }
  }
  return null;
}

function stop(text, bad = false) {
  listening?.controller.abort();
  listening = null;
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

function onGap({ channel }) {
  const text = channel === undefined ? 'Messages may have been missed.' : `Messages on ${channel} were missed.`;
  const at = element('time', {}, preciseTime(new Date()));
  byId('messages').prepend(element('li', { class: 'bad-text' }, at, text));
}

function show() {
  const list = byId('messages');
  const drawn = pending.reverse().map(({ channel, base64, data = base64, at }) => {
    const text =
      data.length > MAX_MESSAGE_LENGTH
        ? `${data.slice(0, MAX_MESSAGE_LENGTH)}… (${count(data.length)} characters)`
        : data;
    const kind = base64 !== undefined ? element('small', {}, 'binary (Base64)') : null;
    return element(
      'li',
      {},
      element('time', {}, preciseTime(at)),
      element('b', { class: 'mono' }, channel),
      kind,
      element('pre', {}, text),
    );
  });
  pending = [];
  list.prepend(...drawn);
  while (list.childElementCount > MAX_MESSAGES) list.lastElementChild.remove();
  // The stream may have ended since these messages arrived.
  if (listening?.isSubscribed)
    setStatus(`Listening to ${listening.names.join(', ')}: ${plural(listening.received, 'message')} received.`);
}

async function publish(event) {
  event.preventDefault();
  const form = new FormData(event.target);
  const button = event.target.querySelector('button');
  const result = byId('published');
  button.disabled = true;
  try {
    const message = { channel: form.get('channel').trim(), [form.get('binary') ? 'base64' : 'data']: form.get('data') };
    // The operator types JSON as text, and expects subscribers to receive the value.
    const { delivered, failed, unconfirmed } = await call('publish', { ...message, asString: false });
    const got = delivered === 0 ? 'Not delivered' : `Delivered to ${plural(delivered, 'subscriber')}`;
    const lost =
      failed > 0 ? `; failed for ${count(failed)}` : delivered === 0 ? ': the channel has no subscribers' : '';
    const late = unconfirmed.length > 0 ? ` Not confirmed in time by ${unconfirmed.join(', ')}.` : '';
    result.textContent = `${got}${lost}.${late}`;
    result.className = failed > 0 ? 'result warn-text' : 'result';
  } catch (error) {
    result.textContent = error.message;
    result.className = 'result bad-text';
  } finally {
    button.disabled = false;
  }
}
