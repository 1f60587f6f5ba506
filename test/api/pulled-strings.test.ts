/** A worker can tell a string from a value with the same text, so it can publish a job again with its type. */
import t from 'tap';
import { post, startNode } from '../node/cluster.js';
import { temporaryDirectory } from '../support/directories.js';
import { until } from '../support/until.js';

const leader = await startNode('leader', {
  servers: [],
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  history: [{ channels: ['jobs'], durable: true, size: 10, ttlSeconds: 0 }],
});
const cluster = { seeds: [leader.addresses.peers] };
const gateway = await startNode('gateway', { servers: [], cluster, node: { role: 'gateway' } });
t.teardown(() => Promise.all([gateway.close(), leader.close()]));

const api = async (node, method, params) =>
  JSON.parse(await post(node, `/v2/${method}`, { channel: 'jobs', ...params }));
await until(async () => !(await api(gateway, 'history', {})).error, 'durable channels are available');
for (const data of ['[1]', [1], '42', 42]) await api(gateway, 'publish', { data });

for (const [consumer, node] of Object.entries({ leader, gateway }))
  t.test(`consumers.pull: returns the type of each job on the ${consumer}`, async (t) => {
    const { messages } = await api(node, 'consumers.pull', { consumer, max: 10 });
    t.strictSame(
      messages.map(({ position: _, lease: __, ...job }) => job),
      ['[1]', '42'].flatMap((data) => [true, false].map((asString) => ({ data, asString, attempts: 1 }))),
    );
  });
