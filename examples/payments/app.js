/** Loads a team's dashboard from the backend, and applies the changes that arrive from lumesh. */
import { follow } from './follow.js';
import { logChange, logLoad, showConnection, showNoAccess, showNotice, showProblem, showState } from './view.js';

const LISTED_PAYMENTS = 10;
const query = new URLSearchParams(location.search);
const session = { team: query.get('team') || 'acme', user: query.get('user') || 'ann' };

async function request(path, body) {
  const response = await fetch(`${path}?${new URLSearchParams(session)}`, {
    method: body ? 'POST' : 'GET',
    body: JSON.stringify(body),
    cache: 'no-store',
    signal: AbortSignal.timeout(15_000),
  });
  const result = await response.json();
  if (response.ok) return result;
  if (response.status !== 403) throw new Error(result.error);
  showNoAccess(result.error);
  // This error stops centrifuge-js, which asks for a token again after any other error.
  throw new Centrifuge.UnauthorizedError(result.error);
}

async function getWithRetries(path) {
  for (let delayMs = 250; ; delayMs = Math.min(2 * delayMs, 5000)) {
    try {
      const result = await request(path);
      showProblem('');
      return result;
    } catch (error) {
      if (error instanceof Centrifuge.UnauthorizedError) throw error;
      showProblem(`The latest data could not be loaded (${error.message}). Retrying…`);
      await new Promise((resolve) => setTimeout(resolve, delayMs * (0.5 + Math.random())));
    }
  }
}

async function load() {
  const state = await getWithRetries('state');
  logLoad(state);
  return state;
}

function applyPayment(state, { payment, previousStatus }) {
  const addToTotal = (status, sign) => {
    const { count = 0, cents = 0 } = state.totals[status] ?? {};
    state.totals[status] = { count: count + sign, cents: cents + sign * payment.cents };
  };
  addToTotal(payment.status, 1);
  if (previousStatus) addToTotal(previousStatus, -1);
  const others = state.payments.filter(({ id }) => id !== payment.id);
  state.payments = [payment, ...others].sort((a, b) => b.id - a.id).slice(0, LISTED_PAYMENTS);
}

function apply(state, change) {
  if (change.payment) applyPayment(state, change);
  else state.members[change.member.name] = change.member.active;
  state.version = change.version;
  logChange(change);
  return state;
}

/** The page ignores the response, because its own changes arrive from lumesh like all others. */
const post = (path, body) => request(path, body).catch(({ message }) => showNotice(message));
const newPayment = () => ({ customer: 'Online shop', cents: 500 + Math.floor(Math.random() * 9500) });
document.querySelector('#add').onclick = () => post('payments', newPayment());
document.querySelector('#roll-back').onclick = () => post('payments/rolled-back', newPayment());

const { websocket } = await getWithRetries('config');
const getToken = async () => (await request('token')).token;
const client = new Centrifuge(websocket, { getToken, maxReconnectDelay: 5000 });
const subscription = client.newSubscription(`team:${session.team}`);
subscription.on('subscribing', () => showConnection('warn', 'Connecting'));
subscription.on('subscribed', () => showConnection('good', 'Live'));
subscription.on('unsubscribed', () => showConnection('bad', 'Disconnected'));
client.on('disconnected', () => showConnection('bad', 'Disconnected'));
subscription.subscribe();
client.connect();

follow(subscription, { load, apply, show: (state) => showState(state, session, post) }).catch((error) => {
  client.disconnect();
  showProblem(error.message);
});
