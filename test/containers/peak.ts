/** The part of load-program.ts that overloads the nodes with durable pushes to users and with comments in a live room. */
import { lookup } from 'node:dns/promises';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { Centrifuge } from 'centrifuge';
import { until } from '../support/until.js';

const ROOM = 'room';
const VIEWERS = 150;
const USERS = 100;
const PER_SECOND = 1000;
/** This is long enough for three liveness probes to fail. */
const SECONDS = 45;

// A lookup for each request would limit the rate.
const { address, family } = await lookup('lumesh-api');
const apiHost = family === 6 ? `[${address}]` : address;

const channelOf = (user: number): string => `orders.user-${user}`;

/** Opens a new connection, as PHP does. Resolves with null if the call fails. */
function call<T>(password: string, method: string, params: object): Promise<T | null> {
  const headers = { 'content-type': 'application/json' };
  const options = { method: 'POST', headers, auth: `back-end:${password}`, agent: false };
  return new Promise<T | null>((resolve, reject) => {
    request(`http://${apiHost}:6789/v2/${method}`, { ...options, signal: AbortSignal.timeout(5000) }, (response) =>
      resolve(json(response).then((body) => (response.statusCode === 200 ? (body as T) : null))),
    )
      .on('error', reject)
      .end(JSON.stringify(params));
  }).catch(() => null);
}

/** Returns those of the pushes that are in no user's history. */
async function findLost(password: string, pushes: readonly string[]): Promise<string[]> {
  const missing = new Set(pushes);
  for (let user = 0; user < USERS; user++)
    await until(async () => {
      const params = { channel: channelOf(user), limit: (PER_SECOND * SECONDS) / USERS };
      const history = await call<{ messages: { data: string }[] }>(password, 'history', params);
      for (const { data } of history?.messages ?? []) missing.delete(data);
      return history !== null;
    }, 'the history is read');
  return [...missing];
}

export async function runPeak(password: string, createClient: () => Centrifuge) {
  const counts = { offered: 0, confirmed: 0, comments: 0 };
  const viewers = Array.from({ length: VIEWERS }, createClient);
  await Promise.all(
    viewers.flatMap((viewer, user) => {
      viewer.connect();
      const room = viewer.newSubscription(ROOM).on('publication', () => counts.comments++);
      return [room, viewer.newSubscription(channelOf(user % USERS))].map((subscription) => {
        subscription.subscribe();
        return subscription.ready(120_000);
      });
    }),
  );
  const pushes: string[] = [];
  const publish = async (index: number): Promise<void> => {
    const channel = index % 3 === 0 ? ROOM : channelOf(index % USERS);
    const data = JSON.stringify({ index });
    if ((await call(password, 'publish', { channel, data })) === null) return;
    counts.confirmed++;
    if (channel !== ROOM) pushes.push(data);
  };
  const calls: Promise<void>[] = [];
  for (const end = Date.now() + SECONDS * 1000; Date.now() < end;) {
    const step = pause(100);
    for (let i = 0; i < PER_SECOND / 10; i++) calls.push(publish(counts.offered++));
    await step;
  }
  await Promise.all(calls);
  for (const viewer of viewers) viewer.disconnect();
  return { ...counts, pushes: pushes.length, lost: await findLost(password, pushes) };
}
