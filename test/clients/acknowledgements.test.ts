/** Checks how a worker of the TypeScript client combines the acknowledgements of its jobs. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { startNode } from '../node/cluster.js';
import { temporaryDirectory } from '../support/directories.js';

const node = await startNode('node-1', {
  storage: { directory: temporaryDirectory(t), bootstrap: 1, minFreeBytes: 2 ** 24 },
  history: [{ channels: ['jobs.*'], durable: true, size: 1000 }],
});
t.teardown(() => node.close());
const url = `http://${node.addresses.api}`;
const lumesh = new Lumesh({ url });
const consumer = 'workers';

/** Runs jobs whose data are their numbers. `beforeAck` receives the number of each request, and can delay it. */
async function runJobs(channel, { jobs, concurrency, handler = (_job) => {}, beforeAck = (_number) => {} }) {
  await lumesh.batch(Array.from({ length: jobs }, (_, i) => ({ channel, data: i + 1 })));
  const [stop, acks, errors] = [new AbortController(), [], []];
  async function observingFetch(target, init) {
    if (String(target).endsWith('consumers.ack')) await beforeAck(acks.push(JSON.parse(init.body).leases.length));
    return fetch(target, init);
  }
  const handle = (job) => {
    if (job.json() === jobs) stop.abort();
    return handler(job);
  };
  const options = { concurrency, signal: stop.signal, onError: (error, job) => errors.push([job.json(), error.code]) };
  await new Lumesh({ url, fetch: observingFetch }).work(channel, consumer, handle, options);
  const [{ pending }] = (await lumesh.call('consumers.list', { channel })).consumers;
  return { acks, errors, pending };
}

function gate() {
  let open = (_?: unknown) => {};
  const opened = new Promise((resolve) => (open = resolve));
  return { open, opened };
}

t.test('lumesh-client: jobs that finish together share one acknowledgement', async (t) => {
  const outcome = await runJobs('jobs.together', { jobs: 250, concurrency: 100 });
  t.strictSame(outcome, { acks: [100, 100, 50], errors: [], pending: 0 });
});

t.test('lumesh-client: jobs that finish during an acknowledgement share the next, even if it hangs', async (t) => {
  const [first, second] = [gate(), gate()];
  async function handler(job) {
    if (job.json() === 1) return;
    await first.opened;
    // The jobs finish far apart in the queue of microtasks, which no timer can interrupt.
    for (let i = 0; i < 20 * job.json(); i++) await null;
  }
  function beforeAck(number) {
    if (number === 2) return second.open();
    first.open();
    return second.opened;
  }
  const outcome = await runJobs('jobs.later', { jobs: 10, concurrency: 10, handler, beforeAck });
  t.strictSame(outcome, { acks: [1, 9], errors: [], pending: 0 });
});

t.test('lumesh-client: an invalid lease fails only the acknowledgement of its own job', async (t) => {
  const channel = 'jobs.reset';
  async function beforeAck(number) {
    if (number > 1) return;
    await lumesh.call('consumers.reset', { channel, consumer, position: 'oldest' });
    await lumesh.call('consumers.pull', { channel, consumer, max: 2 });
  }
  const outcome = await runJobs(channel, { jobs: 3, concurrency: 3, beforeAck });
  t.strictSame(outcome, { acks: [3, 1, 1, 1], errors: [[3, 'invalid_argument']], pending: 0 });
});

t.test('lumesh-client: an acknowledgement waits for no timer if the previous one has ended', async (t) => {
  const { Acknowledger } = await import(new URL('../../clients/typescript/dist/acknowledger.js', import.meta.url).href);
  const sent = [];
  const acknowledger = new Acknowledger(async (leases) => sent.push(leases));
  await acknowledger.acknowledge('first');
  const second = acknowledger.acknowledge('second');
  await null;
  t.strictSame(sent, [['first'], ['second']]);
  await second;
});
