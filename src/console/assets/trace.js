/**
 * The Trace page: follows one user, client or channel on all nodes. The trace keeps running on other pages, and stops
 * when the tab closes.
 */
import { call } from './api.js';
import { byId, card, dot, draw, element, table } from './dom.js';
import { age, day, plural, preciseTime } from './format.js';
import { channelLink } from './links.js';

/** Maximum number of messages, of guesses, and of other events on the page. The oldest are removed first. */
const MAX_EVENTS = 250;
const READ_INTERVAL_MS = 500;
const KINDS = { user: 'User', client: 'Client ID', channel: 'Channel' };
const PERIODS = [
  [1800, 'Last 30 minutes'],
  [10_800, 'Last 3 hours'],
  [86_400, 'Last 24 hours'],
  [0, 'Live only'],
];
const COLUMNS = ['Time', 'Event', 'Client', 'Channel', 'Details'];

/** The latest trace as { id, name, after, events, past, omitted }. `after` is null once it has ended. */
let current = null;
const isRunning = () => current !== null && current.after !== null;

/** `preset` is a target from another page's link, such as `user=1001`. */
export async function trace(root, preset, isNew) {
  if (root.childElementCount === 0) build(root);
  const [kind, value] = preset.split(/=(.*)/s);
  if (!isNew || !Object.hasOwn(KINDS, kind)) return;
  byId('trace-kind').value = kind;
  byId('trace-target').value = value ?? '';
}

function build(root) {
  const kinds = Object.entries(KINDS).map(([value, text]) => element('option', { value }, text));
  const form = element(
    'form',
    { class: 'trace-form' },
    element('select', { id: 'trace-kind', 'aria-label': 'Kind of target' }, kinds),
    element('input', {
      id: 'trace-target',
      'aria-label': 'Target',
      autocomplete: 'off',
      spellcheck: 'false',
      required: true,
    }),
    element(
      'select',
      { id: 'trace-since', 'aria-label': 'Past events' },
      PERIODS.map(([value, text]) => element('option', { value: String(value) }, text)),
    ),
    element('button', { class: 'main' }, 'Start'),
    element('button', { id: 'trace-stop', type: 'button', disabled: true }, 'Stop'),
  );
  const showMessages = element(
    'label',
    { class: 'choice' },
    element('input', { type: 'checkbox', id: 'trace-messages', checked: true }),
    'Show messages',
  );
  root.append(
    element('h1', {}, 'Trace'),
    card(
      'Target',
      'Tokens and message data are never shown',
      form,
      element('p', { id: 'trace-state', role: 'status' }),
      element('div', { id: 'trace-notes', class: 'quiet' }),
    ),
    card('Events', showMessages, element('div', { id: 'trace-events' })),
  );
  setStatus('Not tracing.');
  drawEvents();
  showMessages.addEventListener('change', drawEvents);
  form.addEventListener('submit', start);
  byId('trace-stop').addEventListener('click', stop);
  addEventListener('pagehide', stop);
}

async function start(event) {
  event.preventDefault();
  const [kind, value] = [byId('trace-kind').value, byId('trace-target').value.trim()];
  const button = event.target.querySelector('button');
  button.disabled = true;
  try {
    await stop();
    const sinceSeconds = Number(byId('trace-since').value) || undefined;
    const { id, past } = await call('traces.start', { [kind]: value, sinceSeconds });
    current = { id, name: `${kind} ${value}`, after: '', events: [], past: past?.events.reverse() ?? [], omitted: 0 };
    drawNotes(past?.notes ?? []);
    drawEvents();
    read(current);
  } catch (error) {
    setStatus(error.message, 'bad-text');
  } finally {
    button.disabled = false;
  }
}

function drawNotes([reach, ...gaps]) {
  const list = element(
    'ul',
    {},
    gaps.map((gap) => element('li', {}, gap)),
  );
  draw(byId('trace-notes'), reach === undefined ? [] : [element('p', {}, reach), list]);
}

/** A failure needs no handling, because the trace also ends automatically. */
async function stop() {
  if (isRunning()) await call('traces.stop', { id: current.id }, { keepalive: true }).catch(() => {});
}

async function read(mine) {
  const result = await call('traces.read', { id: mine.id, cursor: mine.after }).catch((error) => ({ error }));
  if (current !== mine) return;
  if (result.error === undefined) accept(result);
  else {
    // The other nodes keep tracing while this one is down or busy. Other errors are permanent.
    const { status, message } = result.error;
    if (status !== 0 && status !== 429 && status < 500) mine.after = null;
    setStatus(isRunning() ? `${message} Retrying …` : message, 'bad-text');
  }
  byId('trace-stop').disabled = !isRunning();
  if (isRunning()) setTimeout(() => read(mine), READ_INTERVAL_MS);
}

function accept({ events, omitted, omittedGuesses, nextCursor: next, remainingSeconds: seconds, unconfirmed }) {
  current.after = next;
  current.omitted += omitted;
  const counts = { messages: 0, guesses: 0, others: 0 };
  current.events = [...events.reverse(), ...current.events].filter((event) => ++counts[groupOf(event)] <= MAX_EVENTS);
  const notes = [
    next === null ? `The trace of ${current.name} has ended.` : `Tracing ${current.name} for another ${age(seconds)}.`,
    current.omitted > 0
      ? `${plural(current.omitted, 'event')} omitted, because they occurred faster than a trace can record them.`
      : '',
    omittedGuesses > 0 ? `${plural(omittedGuesses, 'guessed event')} omitted.` : '',
    unconfirmed.length > 0 ? `No data from ${unconfirmed.join(', ')}.` : '',
  ];
  setStatus(notes.join(' ').trim(), unconfirmed.length > 0 ? 'warn-text' : 'quiet');
  if (events.length > 0) drawEvents();
}

function groupOf(event) {
  if (event.guess) return 'guesses';
  return event.event === 'publish' || isMessage(event) ? 'messages' : 'others';
}

/** Returns true for a publish or a successful delivery. These are far more frequent than the other events. */
const isMessage = ({ event, reason }) => (event === 'publish' || event === 'delivery') && reason === '';

function setStatus(text, tone = 'quiet') {
  draw(byId('trace-state'), text);
  byId('trace-state').className = tone;
}

function drawEvents() {
  const empty =
    current === null ? 'Start a trace to see its events.' : 'No events yet, and no matching connection is open.';
  const all = current === null ? [] : [...current.events, ...current.past];
  const shown = all.filter((event) => byId('trace-messages').checked || !isMessage(event));
  draw(byId('trace-events'), table(COLUMNS, shown.map(rowOf), all.length > 0 ? 'No other events.' : empty));
}

function rowOf({ at, node, event, client, user, channel, reason, text, guess }) {
  const origin = day(at) === day(Date.now()) ? node : `${day(at)}, ${node}`;
  const state = element('span', { class: 'state' }, dot(toneOf(event, reason)), event);
  return [
    [element('time', { datetime: at, title: at }, preciseTime(at)), element('small', {}, origin)],
    guess ? [state, element('small', { title: 'This event may not concern the target.' }, 'guess')] : state,
    client === '' && user === '' ? '–' : [element('b', {}, user), element('small', { class: 'mono' }, client)],
    channel === '' ? '–' : channelLink(channel),
    element('span', { class: 'wrap' }, text),
  ];
}

function toneOf(event, reason) {
  if (event === 'refusal' || event === 'drop' || reason === 'failed') return 'bad';
  if (event === 'unsubscribe' || reason === 'client') return 'off';
  return reason === '' ? 'good' : 'warn';
}
