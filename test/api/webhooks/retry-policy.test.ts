/** Tests how webhook consumers treat bad jobs, outages and rate limits. All times are virtual. */
import t from 'tap';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { delayOf, WebhookStage } from './stage.js';

const atMost = (t, value, limit, what) => t.ok(value <= limit, `${what}: ${value}, at most ${limit}`);

t.test('Webhook retries: a series of bad jobs delays no good ones, and ends as dead letters', async (t) => {
  for (const [count, response] of [
    [40, 502],
    [40, 429],
    [40, 'later'],
    [40, 'reset'],
    [200, 422],
  ]) {
    const hook = new WebhookStage();
    hook.publish(count, response);
    await hook.run(1);
    atMost(t, delayOf(await hook.flow(response === 'later' ? 120 : 70, 2)), 1000, `delay behind ${response}`);
    t.match(hook.info, { lag: 0, deadLetters: count });
  }
});

t.test('Webhook retries: many good jobs per second pass retries that could occupy all connections', async (t) => {
  const hook = new WebhookStage();
  hook.publish(1000, 422);
  // The first failures look like an outage, so the requests are slow until a probe has succeeded.
  await hook.flow(2, 100);
  const good = await hook.flow(2, 100);
  await hook.run(0.1);
  atMost(t, delayOf(good), 100, 'delay');
});

t.test('Webhook retries: good jobs pass more bad ones than maxPending', async (t) => {
  const hook = new WebhookStage({ tuning: { consumerMaxPending: 20 }, maxAttempts: 0 });
  hook.publish(500, 500);
  await hook.run(60);
  atMost(t, delayOf(await hook.flow(30, 1)), 3000, 'delay');
});

t.test('Webhook retries: the retries of jobs that hang leave room for good ones', async (t) => {
  const hook = new WebhookStage();
  hook.publish(24, 'hang');
  await hook.run(60);
  atMost(t, delayOf(await hook.flow(200, 1)), 1000, 'delay');
  t.match(hook.info, { lag: 0, deadLetters: 24 });
});

t.test('Webhook retries: 3 bad jobs in 1,000 do not delay the others', async (t) => {
  const hook = new WebhookStage();
  for (let i = 0; i < 3; i++) {
    hook.publish(1, 502);
    atMost(t, delayOf(await hook.flow(6.66, 50), 0.99), 50, 'p99 delay');
  }
  t.match(hook.info, { deadLetters: 3 });
});

t.test('Webhook retries: a bad job does not keep a full channel blocked', async (t) => {
  const hook = new WebhookStage({ rule: { size: 20, whenFull: 'refuse' }, maxAttempts: 5 });
  await hook.run(1);
  hook.publish(1, 404);
  hook.publish(30);
  await hook.run(25);
  t.match(hook.info, { lag: 0, deadLetters: 1 });
  atMost(t, delayOf(await hook.flow(1, 1)), 100, 'delay');
});

t.test('Webhook retries: two jobs survive a change of the secret', async (t) => {
  for (const response of [400, 500]) {
    const hook = new WebhookStage({ maxAttempts: 1 });
    await hook.flow(1, 5);
    hook.publish(2);
    await hook.outage(response, () => hook.run(15));
    await hook.run(10);
    t.match(hook.info, { lag: 0, deadLetters: 0 });
  }
});

t.test('Webhook retries: after graceSeconds, only a lone job that reaches the endpoint uses attempts', async (t) => {
  for (const [count, response, deadLetters] of [
    [1, 503, 1],
    [1, 'refused', 0],
    [1, 'proxy', 0],
    [2, 500, 0],
  ]) {
    const hook = new WebhookStage({ graceSeconds: 20 });
    hook.publish(count, response);
    await hook.run(19);
    t.match(hook.info, { deadLetters: 0 });
    await hook.run(30);
    t.match(hook.info, { deadLetters });
  }
});

t.test('Webhook retries: each of several lone bad jobs gets its grace period and becomes a dead letter', async (t) => {
  const hook = new WebhookStage({ graceSeconds: 10, maxAttempts: 1 });
  for (const deadLetters of [0, 1, 2]) {
    hook.publish(1, 500);
    await hook.run(9);
    t.match(hook.info, { deadLetters });
    await hook.run(12);
    t.match(hook.info, { deadLetters: deadLetters + 1 });
  }
});

t.test('Webhook retries: a job that failed in an outage gets its turn behind many bad ones', async (t) => {
  const hook = new WebhookStage();
  hook.publish(60, 500);
  const good = hook.publish(1);
  await hook.outage(502, () => hook.run(120));
  await hook.run(80);
  atMost(t, delayOf(good), 200_000, 'delay');
});

t.test('Webhook retries: a rate limit is used well, refuses few requests, and causes no dead letters', async (t) => {
  for (const [response, burst, nodes] of [
    [429, 10, 1],
    [503, 1, 1],
    [429, 10, 3],
  ]) {
    const hook = new WebhookStage({ nodes, maxAttempts: 1 });
    hook.limitRate(response, 10, burst);
    const jobs = hook.publish(200);
    await hook.run(60);
    t.match(hook.info, { lag: 0, deadLetters: 0 });
    atMost(t, delayOf(jobs, 0.9), 35_000, 'p90 delay');
    atMost(t, hook.requests, 1.5 * jobs.length + 150 * nodes, 'requests');
  }
});

t.test('Webhook retries: Retry-After delays its job, and slows the requests to an endpoint that is down', async (t) => {
  const hook = new WebhookStage();
  const jobs = hook.publish(200);
  await hook.outage('later', () => hook.run(40));
  atMost(t, await hook.outage('later', () => hook.run(100)), 20, 'requests');
  t.ok(jobs.every(({ sentAt }) => sentAt.every((at, i) => i === 0 || at - sentAt[i - 1] >= 20_000)));
});

t.test('Webhook retries: jobs that failed together are retried at different times', async (t) => {
  const hook = new WebhookStage();
  const jobs = hook.publish(3, 'later');
  await hook.run(30);
  t.strictSame(
    [0, 1].map((i) => new Set(jobs.map(({ sentAt }) => Math.floor(sentAt[i] / 200))).size),
    [1, 3],
  );
});

t.test('Webhook retries: status 410 suspends the delivery and keeps the jobs', async (t) => {
  const hook = new WebhookStage({ maxAttempts: 1, graceSeconds: 10 });
  hook.publish(50);
  atMost(t, await hook.outage(410, () => hook.run(180)), 8 + 3, 'requests');
  t.match(hook.log.all.at(-1), /410 Gone, so delivery is suspended/);
  await hook.run(80);
  t.match(hook.info, { lag: 0, deadLetters: 0 });
});

const RESPONSES = [302, 400, 401, 404, 422, 429, 500, 502, 503, 'reset'];

/** The phases of a random run. Each checks its own property. */
const PHASES = [
  (_t, hook, random) => hook.run(random.integer(1, 90)),
  async (t, hook, random) => {
    hook.publish(Math.round(random.logUniform(1, 100)), random.pick(RESPONSES));
    await hook.run(random.pick([0, 1, 20]));
    const good = await hook.flow(10, random.pick([1, 5]));
    await hook.run(5);
    atMost(t, delayOf(good), 5000, 'delay behind bad jobs');
  },
  async (t, hook, random) => {
    const share = random.pick([0.05, 0.2, 0.5]);
    const good = [];
    for (let i = 0; i < 50; i++) {
      good.push(...(await hook.flow(0.2, 5)));
      if (random.chance(share)) hook.publish(1, random.pick([...RESPONSES, 410, 'later']));
    }
    await hook.run(5);
    atMost(t, delayOf(good), 5000, 'delay among bad jobs');
  },
  // A response that never ends is a failure, so the job must become a dead letter.
  async (_t, hook) => {
    hook.publish(1, 'hang');
    for (let i = 0; i < 12 && hook.info?.lag !== 0; i++) await hook.flow(10, 1);
  },
  async (t, hook, random, nodes) => {
    const perSecond = random.pick([5, 20]);
    hook.limitRate(random.pick([429, 503]), perSecond, random.pick([1, 10]));
    const jobs = hook.publish(10 * perSecond);
    // A node recognizes the limit only when a refused job has succeeded, which takes more than a second.
    await hook.run(2);
    const before = hook.requests;
    await hook.run(18);
    hook.override = () => undefined;
    atMost(t, hook.requests - before, 2 * jobs.length + 150 * nodes, 'requests under a rate limit');
    await hook.flow(45, 1);
  },
  async (t, hook, random, nodes) => {
    const seconds = random.integer(2, 90);
    const response = random.pick([...RESPONSES, 'refused', 'hang']);
    const requests = await hook.outage(response, async () => {
      hook.publish(Math.round(random.logUniform(2, 200)));
      await (random.chance(0.5) ? hook.run(seconds) : hook.flow(seconds, 1));
    });
    atMost(t, requests, nodes * (40 + seconds), `requests in an outage with ${response}`);
    await hook.flow(45, 1);
  },
];

t.test(
  'Webhook retries: with random bad jobs, outages, rate limits and idle periods, only bad jobs become dead letters',
  async (t) => {
    const runs = Number(process.env.WEBHOOK_RUNS ?? 4);
    const first = Number(process.env.SEED ?? 1) * runs;
    for (let seed = first; seed < first + runs; seed++)
      await t.test(`seed ${seed}`, async (t) => {
        const random = new SeededRandom(seed);
        const nodes = seed % 4 === 0 ? 3 : 1;
        const concurrency = random.pick([1, 8, 16]);
        const hook = new WebhookStage({
          seed,
          nodes,
          concurrency,
          maxAttempts: random.integer(1, 4),
          graceSeconds: 60,
        });
        for (let i = 0; i < 5; i++) await random.pick(PHASES)(t, hook, random, nodes);
        for (let i = 0; i < 30 && hook.info?.lag > 0; i++) await hook.flow(10, 2);
        const good = hook.jobs.filter(({ response }) => response === 'ok');
        t.strictSame(
          good.filter(({ delayMs }) => !Number.isFinite(delayMs)),
          [],
        );
        t.match(hook.info, { lag: 0, missed: 0, deadLetters: hook.jobs.length - good.length });
      });
  },
);
