/** Tests webhook consumers between a simulated cluster and a real HTTP server. The clock is paused during a request. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { setImmediate as turn } from 'node:timers/promises';
import { Webhook as Verifier } from 'standardwebhooks';
import t from 'tap';
import { schema } from '../../../src/config/schema.js';
import { backendView } from '../../../src/core/message/views.js';
import { WebhookConsumers } from '../../../src/node/hooks/webhook-consumers.js';
import { Counts, Lines, TestClock } from '../../listeners/harness.js';
import { ConsumerStage } from '../../sim/stages/consumer-stage.js';
import { repeatUntil } from '../../support/until.js';

const secret = 'webhook secret';
const STEP_MS = 100;

/** `respond` returns a status and headers, `reset` to close the connection, or `hang`. */
async function setUp(t, respond, settings = {}) {
  const stage = new ConsumerStage({ nodes: 1 });
  const [site] = stage.cluster.sites;
  site.history = [{ channels: ['*'], size: 100, ttlMs: 3_600_000, durable: true }];
  stage.crash(site).boot(site).settle();
  const clock = new TestClock();
  const events = [];
  const inFlight = new Set();
  const server = createServer(async (request, response) => {
    const [event] = new Verifier(secret, { format: 'raw' }).verify(await text(request), request.headers).events;
    events.push({ ...event, at: clock.now(), path: request.url, header: request.headers['webhook-id'] });
    const [status, headers] = [respond(event)].flat();
    if (status === 'hang') inFlight.delete(Number(event.position.split(':')[1]));
    else if (status === 'reset') response.destroy();
    else response.writeHead(status, headers).end(status === 500 ? 'no such user' : '');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { mesh } = site.node;
  const consumers = {
    pull(id, options, done, isCancelled) {
      const pulled = (outcome) => {
        for (const { position } of outcome.messages ?? []) inFlight.add(position.offset);
        done(outcome);
      };
      stage.turn(site, () => mesh.consumers.pull(id, options, pulled, isCancelled));
    },
    request(request, done) {
      inFlight.delete(request.ranges[0][1]);
      stage.turn(site, () => mesh.consumers.request(request, done));
    },
  };
  const url = `http://127.0.0.1:${server.address().port}/`;
  const config = schema.parse({
    consumers: { webhooks: [{ channel: 'jobs', consumer: 'hook', url, secret, maxAttempts: 2, ...settings }] },
  });
  const workers = new WebhookConsumers(config, {
    mesh: { nodeId: 'n1', consumers },
    clock,
    log: new Lines(),
    meter: new Counts(),
  });
  const run = async (seconds) => {
    for (let ms = 0; ms < seconds * 1000; ms += STEP_MS) {
      stage.run(STEP_MS);
      await repeatUntil(() => turn().then(() => inFlight.size === 0));
      await clock.advance(STEP_MS);
    }
  };
  t.teardown(async () => {
    await Promise.all([workers.stop(), run(7)]);
    server.close().closeAllConnections();
  });
  return {
    config,
    workers,
    events,
    run,
    publish: (...texts) =>
      stage.turn(site, () =>
        texts.map((data) => mesh.publish({ channel: 'jobs', data: Buffer.from(data), binary: false })),
      ),
    info: () => stage.list(site)[0],
    deadLetters: () =>
      stage
        .result(site, (done) => mesh.history.read('jobs:dead', {}, done))
        .messages.map((one) => backendView(one).deadLetter.error),
  };
}

t.test(
  'Webhook consumers: a failing message keeps its ID, backs off, and becomes a dead letter with its error',
  async (t) => {
    for (const [failure, error] of [
      [500, 'status 500: no such user'],
      ['hang', 'timed out after 1 s'],
    ]) {
      const hook = await setUp(t, ({ data }) => (data === 'bad' ? failure : 204), { timeoutSeconds: 1 });
      hook.publish('bad');
      await hook.run(failure === 'hang' ? 1.5 : 0.5);
      hook.publish('good');
      await hook.run(8);
      const [first, ...others] = hook.events.filter(({ data }) => data === 'bad');
      t.match(first, { event: 'message', channel: 'jobs', consumer: 'hook', attempts: 1, header: first.id });
      t.equal(first.asString, true);
      t.match(others, [
        { id: first.id, attempts: 1 },
        { id: first.id, attempts: 2 },
      ]);
      t.ok(others[0].at - first.at >= 1000);
      t.strictSame([hook.deadLetters(), hook.info().lag, hook.events.length], [[error], 0, 4]);
    }
  },
);

t.test('Webhook consumers: an outage is probed once per second, and causes no dead letters', async (t) => {
  for (const failure of ['reset', 503, [307, { location: '/elsewhere' }]]) {
    let status = failure;
    const hook = await setUp(t, () => status, { maxAttempts: 1 });
    hook.publish(...'abcdefghijklmnopqrst');
    await hook.run(20);
    t.ok(hook.events.length <= 30 + 20 && hook.events.every(({ path }) => path === '/'), String(failure));
    status = 200;
    await hook.run(25);
    t.match(hook.info(), { lag: 0, deadLetters: 0 });
  }
});

t.test('Webhook consumers: a reload hands unfinished requests to the new URL without using an attempt', async (t) => {
  const hook = await setUp(t, () => (hook.events.at(-1).path === '/' ? 'hang' : 200), { concurrency: 2 });
  hook.publish('a', 'b', 'c');
  await hook.run(1);
  hook.config.consumers.webhooks[0].url += 'new';
  hook.workers.update();
  await hook.run(6);
  t.strictSame(
    hook.events.map(({ path, attempts }) => `${path} ${attempts}`),
    ['/ 1', '/ 1', '/new 1', '/new 1', '/new 1'],
  );
});
