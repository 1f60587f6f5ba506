/** A burst of joins on channels with presence. */
import { RawClient } from '../clients/websocket.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const CHANNELS = 500;
const CLIENTS = 500;
const EACH = quick ? 20 : 100;
const POLL_MS = 10;

/** Sends all subscribes at once and resolves when all are acknowledged. */
function begin(connection, names) {
  return new Promise((resolve, reject) => {
    let left = names.length;
    connection.onMessage = (_client, buffer, start, end) => {
      const answer = buffer.latin1Slice(start, end);
      if (JSON.parse(answer).success !== true) reject(new Error(answer));
      else if (--left === 0) resolve();
    };
    for (const channel of names) connection.send(JSON.stringify({ op: 'subscribe', channel }));
  });
}

/** Polls the member lists until all are complete. */
async function awaitMembers(api, names) {
  const client = await RawClient.open({ port: api, path: '/ws/v1' });
  await new Promise((resolve, reject) => {
    let left = names.length;
    const ask = (i) => client.send(JSON.stringify({ m: 'presence', p: { c: names[i], limit: 0 }, i }));
    client.onMessage = (_client, buffer, start, end) => {
      const answer = JSON.parse(buffer.latin1Slice(start, end));
      if (answer.E) reject(new Error(answer.E.m));
      else if (answer.r.clients < EACH) setTimeout(ask, POLL_MS, answer.i);
      else if (--left === 0) resolve();
    };
    for (const i of names.keys()) ask(i);
  });
  client.close();
}

/** Returns the seconds until every client is subscribed and listed. */
async function joinAll(system, prefix) {
  const channels = Array.from({ length: CHANNELS }, (_, i) => `${prefix}.${i}`);
  const clients = await Promise.all(Array.from({ length: CLIENTS }, (_, i) => RawClient.open(system.address(i))));
  const began = performance.now();
  const seconds = () => (performance.now() - began) / 1000;
  const namesOf = (client) => Array.from({ length: EACH }, (_, k) => channels[(client + k) % CHANNELS]);
  await Promise.all(clients.map((client, i) => begin(client, namesOf(i))));
  // Each channel has as many members as each client has channels.
  const ofNode = (node) => channels.filter((_, i) => i % system.apis.length === node);
  await Promise.all(system.apis.map((api, node) => awaitMembers(api, ofNode(node))));
  const listed = seconds();
  for (const client of clients) client.close();
  return listed;
}

const run = () =>
  using(
    () => startLumesh(3, { history: '[{channels: ["hall.*"], size: 0, presence: true}]' }),
    async (system) => {
      // The first burst warms up the JIT compiler.
      await joinAll(system, 'hall.first');
      return { seconds: await joinAll(system, 'hall.second') };
    },
  );

export const presence = {
  title: 'Presence',
  description: '500 clients on three nodes join 100 channels each at the same time.',
  systems: [LUMESH],
  metrics: { seconds: lower('Seconds until all 50,000 members are listed') },
  run,
};
