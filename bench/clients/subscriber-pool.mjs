/**
 * A process that holds many subscribed connections and reopens those that close. The open-file limit applies per
 * process, so a scenario starts several. Arguments: the port, the number of connections and the channel.
 *
 * The parent sends `connect` or `report`, and receives the current state in response.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { RawClient } from './websocket.mjs';

const [port, count] = process.argv.slice(2, 4).map(Number);
const SUBSCRIBE = JSON.stringify({ op: 'subscribe', channel: process.argv[4] });
const CONCURRENT_CONNECTS = 100;
const RETRY_MS = 100;
const MAX_ATTEMPTS = 50;
const OPENING_BRACE = 0x7b;

/** Times are from `Date.now()`, so that they are comparable between processes. */
const state = { subscribed: 0, closed: 0, lastSubscribedAt: 0, received: 0, lastReceivedAt: 0, repeated: 0 };
let missing = 0;
let connecting = 0;

/** A broadcast starts with its number, which must increase on each connection. */
function onBroadcast(client, buffer, start) {
  const number = buffer[start];
  if (number <= client.lastNumber) state.repeated++;
  client.lastNumber = number;
  state.received++;
  state.lastReceivedAt = Date.now();
}

async function subscribe() {
  const client = await RawClient.open({ port });
  await new Promise((resolve, reject) => {
    client.onClose = (_client, code) => reject(new Error(`connection closed with code ${code} during the subscribe`));
    client.onMessage = (_client, buffer, start, end) => {
      const response = buffer.toString('utf8', start, end);
      if (buffer[start] === OPENING_BRACE && JSON.parse(response).success === true) return resolve();
      client.close();
      reject(new Error(`subscribe refused: ${response}`));
    };
    client.send(SUBSCRIBE);
  });
  client.onMessage = onBroadcast;
  client.onClose = () => {
    state.subscribed--;
    state.closed++;
    open(1);
  };
  state.subscribed++;
  state.lastSubscribedAt = Date.now();
}

async function subscribeWithRetries() {
  for (let attempt = 1; ; attempt++) {
    try {
      return await subscribe();
    } catch (error) {
      if (attempt === MAX_ATTEMPTS) throw error;
      await sleep(RETRY_MS);
    }
  }
}

function open(more) {
  missing += more;
  for (; missing > 0 && connecting < CONCURRENT_CONNECTS; missing--) {
    connecting++;
    subscribeWithRetries().then(() => {
      connecting--;
      open(0);
    });
  }
}

process.on('message', (command) => {
  if (command === 'connect') open(count);
  process.send(state);
});
process.on('disconnect', () => process.exit());
