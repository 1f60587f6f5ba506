/** Shows the customer's orders and inbox. centrifuge-js reconnects, renews the token and recovers missed changes. */
const TIMEOUT_MS = 15_000;
const NOTICE_CHECK_MS = 3000;
const NOT_CONFIRMED = 'The request is not confirmed. It is safe to try again.';
const find = (selector) => document.querySelector(selector);

async function post(path, params = {}) {
  const response = await fetch(`${path}?${new URLSearchParams(params)}`, {
    method: 'POST',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => {
    throw new Error(NOT_CONFIRMED);
  });
  if (!response.ok) throw new Error((await response.text()) || `The request failed with status ${response.status}.`);
  return response.json();
}

/** Shows the error of a request, if it fails. */
function report(request) {
  find('#error').textContent = '';
  request.catch(({ message }) => {
    find('#error').textContent = message;
  });
  return request;
}

/** Repeats a request until it succeeds. The random delay keeps all pages from retrying at once. */
async function untilSuccess(request) {
  for (let delayMs = 500; ; delayMs = Math.min(2 * delayMs, 10_000)) {
    try {
      return await request();
    } catch {
      await new Promise((resolve) => setTimeout(resolve, delayMs * (0.5 + Math.random())));
    }
  }
}

const { user, url, token } = await untilSuccess(() => report(post('/session')));
const client = new Centrifuge(url, { token, getToken: async () => (await post('/session')).token });
client.on('connecting', () => (find('#connection').textContent = 'Connecting'));
client.on('connected', () => (find('#connection').textContent = 'Connected'));
client.on('disconnected', ({ reason }) => (find('#connection').textContent = `Disconnected: ${reason}`));

/**
 * The order that is not confirmed yet. It keeps its ID in every attempt, also after a reload, so that the backend
 * stores it only once.
 */
let draft = JSON.parse(sessionStorage.getItem('draft'));
const [form, input] = [find('form'), find('input')];
if (draft) input.value = draft.item;

function showPending(isPending) {
  input.readOnly = find('form button').disabled = isPending;
  find('form button').textContent = isPending ? 'Placing…' : 'Place order';
}

function finishDraft() {
  if (input.value === draft.item) form.reset();
  draft = null;
  sessionStorage.removeItem('draft');
  find('#error').textContent = '';
  showPending(false);
}

async function place(item) {
  if (draft?.item !== item) draft = { id: crypto.getRandomValues(new Uint32Array(4)).join('-'), item };
  const { id } = draft;
  sessionStorage.setItem('draft', JSON.stringify(draft));
  showPending(true);
  try {
    await post('/place', draft);
    if (id === draft?.id) finishDraft();
  } catch (error) {
    if (id !== draft?.id) return;
    showPending(false);
    throw error;
  }
}

/** The IDs of the orders whose notice is not stored yet. */
const dueNotices = new Set();

/**
 * Completes the requests that failed between the change of an order and its notice. It sends only the notices that
 * were already due at the previous check, because the request of a newer one is probably still running.
 */
async function sendDueNotices(earlier) {
  for (const id of earlier) if (dueNotices.has(id)) await post('/notify', { id }).catch(console.warn);
  setTimeout(sendDueNotices, NOTICE_CHECK_MS, [...dueNotices]);
}

function cancel(id) {
  // centrifuge-js uses the codes below 100 for its own errors, such as a timeout.
  return client.rpc('cancel', { id }).catch(({ code, message }) => {
    throw new Error(code < 100 ? NOT_CONFIRMED : message);
  });
}

/** Disables the buttons of an order until its request has ended. */
async function showChange(row, request) {
  const buttons = row.querySelectorAll('button');
  for (const button of buttons) button.disabled = true;
  await Promise.allSettled([report(request)]);
  for (const button of buttons) button.disabled = false;
}

function showOrder({ key: id, data, removed }) {
  let row = document.getElementById(`order-${id}`);
  if (data?.noticeDue) dueNotices.add(id);
  else dueNotices.delete(id);
  if (removed) return row?.remove();
  // The order can arrive before the response, or although the request has failed.
  if (id === draft?.id) finishDraft();
  if (row === null) {
    row = find('template').content.firstElementChild.cloneNode(true);
    row.id = `order-${id}`;
    // lua/orders.lua handles the first request, and backend.mjs handles the second.
    row.querySelector('.cancel').onclick = () => showChange(row, cancel(id));
    row.querySelector('.ship').onclick = () => showChange(row, post('/ship', { id }));
    find('#orders').prepend(row);
  }
  row.dataset.status = data.status;
  row.querySelector('.item').textContent = data.item;
  row.querySelector('.status').textContent = data.status;
  for (const button of row.querySelectorAll('button')) button.hidden = data.status !== 'placed';
}

const orders = client.newMapSubscription(`orders:${user}`);
// `sync` has all orders. It comes first, and again if missed changes cannot be recovered.
orders.on('sync', ({ entries }) => {
  find('#orders').replaceChildren();
  dueNotices.clear();
  entries.toSorted((a, b) => a.data.placedAt - b.data.placedAt).forEach(showOrder);
});
orders.on('update', showOrder);

// The cluster remembers the last notice that the customer has read, and reports it to all their tabs and devices.
const inbox = client.newSubscription(`inbox:${user}`, {
  data: { 'lumesh.consumer': 'read', 'lumesh.shared': true, 'lumesh.acks': true },
});
let readOffset = 0;
const unread = new Map();

function showInbox() {
  for (const offset of unread.keys()) if (offset <= readOffset) unread.delete(offset);
  const rows = [...unread.values()].map((text) => Object.assign(document.createElement('li'), { textContent: text }));
  find('#inbox').replaceChildren(...rows.reverse());
  find('#read').hidden = unread.size === 0;
}

inbox.on('publication', ({ offset, data }) => {
  // A notice can arrive again after a reconnect, with the same offset.
  unread.set(offset, data.text);
  showInbox();
});

client.on('message', ({ data }) => {
  readOffset = data['lumesh.acknowledged']?.offset ?? readOffset;
  showInbox();
});

// A new subscription repeats all unread notices. Their offsets start again if the cluster has lost the inbox.
inbox.on('subscribed', ({ recovered }) => {
  if (recovered) return;
  unread.clear();
  readOffset = 0;
  showInbox();
});

async function markAsRead() {
  const offset = Math.max(...unread.keys());
  await client.rpc('lumesh.ack', { channel: inbox.channel, offset });
  readOffset = Math.max(readOffset, offset);
  showInbox();
}

/** Subscribes, and shows failures in `output`. centrifuge-js retries after `error`, but not after `unsubscribed`. */
function subscribe(subscription, list, output) {
  // Only a current list may say that it is empty.
  subscription.on('state', ({ newState }) => list.classList.toggle('current', newState === 'subscribed'));
  const show = (cause, next) => (output.textContent = `This list is not up to date (${cause}). ${next}`);
  subscription.on('error', ({ error }) => show(error.message, 'Retrying…'));
  subscription.on('unsubscribed', ({ reason }) => show(reason, 'Reload the page to try again.'));
  subscription.on('subscribed', () => (output.textContent = ''));
  subscription.subscribe();
}

find('#read').onclick = () => report(markAsRead());
form.onsubmit = (event) => {
  event.preventDefault();
  report(place(input.value));
};
showPending(false);
sendDueNotices([]);

subscribe(orders, find('#orders'), find('#orders-error'));
subscribe(inbox, find('#inbox'), find('#inbox-error'));
client.connect();
