/** Runs the official client's producer and reader against real processes that are killed in mid-write. */
import { createRequire } from 'node:module';
import { Readable } from 'node:stream';
import t from 'tap';
import { BACKEND, startStreamNodes } from '../../../adapters/durable-streams/nodes.js';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import type { NodeProcess } from '../../../processes/process.js';
import { until } from '../../../support/until.js';
import { lacksPackages, packagesOf } from './packages.js';

const SETTINGS = [
  'servers=[{port: 0, bind: 127.0.0.1, protocol: durable-streams}]',
  'streams.defaultTtlSeconds=1d',
  'access.users=[{username: app, password: secret}]',
];
const ORIGIN = 'http://streams.invalid';
const URL_OF_STREAM = `${ORIGIN}/v1/stream/answers/1`;
const CHUNKS_PER_PHASE = 150;

const options = { skip: lacksPackages('durable-streams'), timeout: 200_000 };

t.test('Durable Streams client: survives the loss of the leader and a restart of all nodes', options, async (t) => {
  const client = createRequire(packagesOf('durable-streams'))('@durable-streams/client');
  const cluster = new DurableCluster(t, SETTINGS);
  await cluster.add(3);
  await cluster.start();
  let turn = 0;
  const send = (node: NodeProcess, url: unknown, init?: RequestInit): Promise<Response> =>
    fetch(String(url).replace(ORIGIN, `http://${node.addresses.clients[0]}`), init);
  /** Acts as a load balancer together with the retrying `fetch` of the guide. */
  const retrying = async (url: unknown, init?: RequestInit): Promise<Response> => {
    let response: Response | null = null;
    await until(async () => {
      const node = cluster.nodes[turn++ % cluster.nodes.length];
      response = node.isUp ? await send(node, url, init).catch(() => null) : null;
      return response !== null && response.status !== 503;
    }, 'a node responds');
    return response!;
  };

  const common = { url: URL_OF_STREAM, headers: BACKEND, fetch: retrying };
  const stream = await client.DurableStream.create({ ...common, contentType: 'application/json' });
  const appendsOn = async ({ addresses }: NodeProcess): Promise<boolean> =>
    /stream_changes_total{kind="created"} 1/.test(await (await fetch(`http://${addresses.api}/metrics`)).text());
  const leads = await Promise.all(cluster.nodes.map(appendsOn));
  const leader = cluster.nodes[leads.indexOf(true)];
  const survivor = cluster.nodes[leads.indexOf(false)];

  // The reader throws after a broken connection, so it resumes from its last offset, as the guide shows.
  const readAll = async (live: string, received: number[]): Promise<void> => {
    for (let offset = '-1', isClosed = false; !isClosed;) {
      const response = await client.stream({ ...common, offset, live });
      await new Promise((resolve) => {
        response.subscribeJson((batch: { items: number[]; offset: string; streamClosed: boolean }) => {
          received.push(...batch.items);
          offset = batch.offset;
          isClosed = batch.streamClosed;
          if (isClosed) resolve(null);
        });
        response.closed.catch(resolve);
      });
    }
  };
  const received: Record<string, number[]> = { sse: [], 'long-poll': [] };
  const readers = Object.entries(received).map(([live, chunks]) => readAll(live, chunks));

  // Until the restart, the producer has no retries at all: its node holds the writes through the failover.
  let produce = (url: unknown, init?: RequestInit): Promise<Response> => send(survivor, url, init);
  const errors: string[] = [];
  const producer = new client.IdempotentProducer(stream, 'model', {
    lingerMs: 1,
    fetch: (url: unknown, init?: RequestInit) => produce(url, init),
    onError: (error: Error) => errors.push(error.message),
  });
  const written: number[] = [];
  const writeDuring = async (fault: () => Promise<unknown>): Promise<void> => {
    let faulting: Promise<unknown> = Promise.resolve();
    for (let i = 0; i < CHUNKS_PER_PHASE; i++) {
      producer.append(JSON.stringify(written.push(written.length) - 1));
      if (i === CHUNKS_PER_PHASE / 3) faulting = fault();
      if (i % 5 === 4) await producer.flush();
    }
    await Promise.all([faulting, producer.flush()]);
  };
  const restartAll = async (): Promise<void> => {
    await cluster.kill(cluster.nodes.filter(({ isUp }) => isUp));
    await cluster.start();
  };

  await writeDuring(() => cluster.kill([leader]));
  await cluster.start([leader]);
  produce = retrying;
  await writeDuring(restartAll);
  await producer.close();
  await Promise.all(readers);
  t.strictSame(errors, []);
  t.strictSame(received, { sse: written, 'long-poll': written }, 'every chunk arrives once and in order');

  await restartAll();
  const headers = { ...BACKEND, 'content-type': 'application/json' };
  const late = await retrying(URL_OF_STREAM, { method: 'POST', headers, body: '-1' });
  t.strictSame([late.status, late.headers.get('stream-closed')], [409, 'true'], 'the stream stays closed');
  t.strictSame(await (await retrying(URL_OF_STREAM, { headers })).json(), written);
});

t.test('Durable Streams transport for the Vercel AI SDK: writes and reads an answer', options, async (t) => {
  const sdk = createRequire(packagesOf('durable-streams'))('@durable-streams/aisdk-transport');
  const [node] = await startStreamNodes(t, { storing: 1, listener: { anonymous: true, read: ['*'] } });
  const chunks = Array.from({ length: 50 }, (_, i) => ({ type: 'text-delta', id: 'text', delta: `${i} ` }));
  const stream = { writeUrl: `http://${node.addresses.clients[0]}/v1/stream/answer`, headers: BACKEND };
  const fetchClient = () => sdk.toDurableStreamResponse({ source: Readable.from(chunks), stream });
  const received = [];
  const transport = sdk.createDurableChatTransport({ api: '/chat', fetchClient });
  for await (const chunk of await transport.sendMessages({ messages: [] })) received.push(chunk);
  t.strictSame(received, chunks);
});
