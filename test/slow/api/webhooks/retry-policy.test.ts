/** Continues test/api/webhooks/retry-policy.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { SeededRandom } from '../../../../src/sim/world/random.js';
import { delayOf, WebhookStage } from '../../../api/webhooks/stage.js';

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

t.test('Webhook retries: the retries of jobs that hang leave room for other jobs', async (t) => {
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
