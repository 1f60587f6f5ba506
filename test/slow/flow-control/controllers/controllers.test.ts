/**
 * Runs the controllers that a publish passes together, on simulated time: the client's `Congestion` and its fallback from the
 * WebSocket to HTTP, the port's `ConnectionGate` and `BacklogLimit`, and the `AdmissionQueue`. Each disturbance happens twice.
 */
import t, { type Test } from 'tap';
import { oneShotCaller, type Publish, socketClient } from './callers.js';
import { CAPACITY, ModelNode } from './model-node.js';
import { replaceGlobalTime, STEP_MS, Timers } from './simulated-time.js';

const ROUNDS = [1, 2];
const sum = (values: number[]): number => values.reduce((a, b) => a + b, 0);

function setup(t: Test, options = {}) {
  const timers = new Timers();
  const node = new ModelNode(timers, options);
  const client = socketClient(node);
  t.teardown(client.restore);
  /** The confirmations in each second. */
  const confirmed: number[] = [];
  /** A stream of publishes to 50 channels with the prefix. */
  const stream = (publish: Publish, prefix: string) => {
    const self = { due: 0, sent: 0, pending: 0, failed: 0, send };
    async function send(): Promise<void> {
      self.pending++;
      if (await publish(`${prefix}.${self.sent++ % 50}`)) confirmed[confirmed.length - 1]++;
      else self.failed++;
      self.pending--;
    }
    return self;
  };
  /** Each load is a stream and its multiple of the capacity. Resolves with the confirmed share of it in each second. */
  async function run(seconds: number, ...loads: [ReturnType<typeof stream>, number][]): Promise<number[]> {
    const restore = replaceGlobalTime(timers);
    try {
      for (let ms = 0; ms < 1000 * seconds; ms += STEP_MS) {
        if (ms % 1000 === 0) confirmed.push(0);
        timers.advanceTo(timers.now() + STEP_MS);
        for (const [load, multiple] of loads)
          for (load.due += (multiple * CAPACITY * STEP_MS) / 1000; load.due >= 1; load.due--) void load.send();
        node.step();
        await new Promise(setImmediate);
      }
    } finally {
      restore();
    }
    return confirmed.splice(0).map((count) => count / CAPACITY);
  }
  return {
    node,
    client,
    run,
    php: (prefix: string) => stream(oneShotCaller(node, timers, 5000), prefix),
    nginx: (prefix: string) => stream(oneShotCaller(node, timers, 60_000), prefix),
    sdk: (prefix: string) => stream(client.publish, prefix),
  };
}

const worstFourSeconds = (shares: number[]): number =>
  Math.min(...shares.slice(3).map((_, i) => sum(shares.slice(i, i + 4)) / 4));

for (const [multiple, aim] of [
  [2, 0.4],
  [5, 0.15],
])
  t.test(`Controllers: the node keeps confirming from idle to ${multiple} times its capacity`, async (t) => {
    const { node, run, php, sdk } = setup(t);
    for (const round of ROUNDS) {
      const shares = await run(25, [php('inbox'), multiple]);
      t.ok(worstFourSeconds(shares) >= aim, `round ${round} confirms ${shares.join(' ')}`);
      t.ok(worstFourSeconds(shares.slice(-10)) >= 0.7, 'goodput returns during the overload');
      await run(6, [php('inbox'), 0.3]);
      const later = [php('inbox'), sdk('inbox')];
      await run(30, [later[0], 0.15], [later[1], 0.15]);
      await run(1);
      for (const load of later) t.match(load, { failed: 0, pending: 0 }, 'nothing fails after the overload');
      t.notOk(node.gate.limit.isReduced);
    }
  });

t.test('Controllers: the node confirms nothing for seconds if it cannot hold the old queue', async (t) => {
  const { run, php } = setup(t, { canHold: false });
  const shares = await run(30, [php('inbox'), 5]);
  t.equal(worstFourSeconds(shares), 0);
  t.ok(worstFourSeconds(shares.slice(-6)) >= 0.7);
});

for (const seconds of [2, 5])
  t.test(`Controllers: a peak of ${seconds} seconds through a proxy loses no call`, async (t) => {
    const { node, run, nginx, sdk } = setup(t);
    const [peak, other] = [nginx('inbox'), sdk('room')];
    for (const round of ROUNDS) {
      const { ignoredAttempts } = node;
      await run(2, [peak, 0.3], [other, 0.1]);
      await run(seconds, [peak, 5], [other, 0.1]);
      await run(55, [peak, 0.3], [other, 0.1]);
      await run(1);
      for (const load of [peak, other]) t.match(load, { failed: 0, pending: 0 }, `round ${round}`);
      t.ok(node.ignoredAttempts > ignoredAttempts, 'the peak has shortened the queue');
    }
  });

t.test('Controllers: held calls outlast an overload for which a proxy still waits', async (t) => {
  const { run, nginx, php } = setup(t);
  const early = nginx('inbox');
  for (const round of ROUNDS) {
    await run(3, [early, 5]);
    await run(35, [php('inbox'), 2]);
    t.ok(early.pending > 1000, 'the calls are still held');
    await run(25);
    t.match(early, { failed: 0, pending: 0 }, `round ${round}`);
  }
});

t.test('Controllers: a short burst refuses nothing', async (t) => {
  const { node, client, run, php, sdk } = setup(t);
  const loads = [php('inbox.burst'), sdk('inbox.burst'), php('inbox.other'), sdk('room')];
  for (const round of ROUNDS) {
    await run(1, [loads[0], 2], [loads[1], 2], [loads[2], 0.1], [loads[3], 0.1]);
    await run(8, [loads[2], 0.1], [loads[3], 0.1]);
    await run(1);
    for (const load of loads) t.match(load, { failed: 0, pending: 0 }, `round ${round}`);
    t.strictSame([node.refusals, node.ignoredAttempts, client.congestion.limit], [0, 0, 256]);
  }
});

for (const [fault, seconds, otherPrefix] of [
  ['a stalled disk', 12, 'room'],
  ['a frozen leader', 3, 'inbox.other'],
] as const)
  t.test(`Controllers: ${fault} fails no publish to other channels`, async (t) => {
    const { node, client, run, php, sdk } = setup(t);
    const others = [php(otherPrefix), sdk(otherPrefix)];
    const runWith = (time: number, affected) =>
      run(time, [affected[0], 0.6], [affected[1], 0.1], [others[0], 0.1], [others[1], 0.1]);
    for (const round of ROUNDS) {
      const [during, later] = [0, 1].map(() => [php('inbox.slow'), sdk('inbox.slow')]);
      node.longestAdmissionQueue = 0;
      await runWith(2, during);
      node.stalledPrefix = 'inbox.slow';
      await runWith(seconds, during);
      node.stalledPrefix = null;
      await runWith(3, during);
      await runWith(5, later);
      await run(1);
      t.ok(node.longestAdmissionQueue > 0, 'requests have waited for admission');
      for (const load of [...others, ...later]) t.match(load, { failed: 0, pending: 0 }, `round ${round}`);
      t.strictSame([node.ignoredAttempts, client.congestion.limit], [0, 256]);
    }
  });

t.test('Controllers: a node that was frozen refuses nothing, and the socket is used again', async (t) => {
  const { node, client, run, php, sdk } = setup(t);
  const loads = [php('inbox'), sdk('inbox')];
  /** Resolves with the number of calls that the client has sent over HTTP. */
  const runAll = async (seconds: number): Promise<number> => {
    const before = client.sent.http;
    await run(seconds, [loads[0], 0.3], [loads[1], 0.3]);
    return client.sent.http - before;
  };
  for (const round of ROUNDS) {
    await runAll(2);
    node.isFrozen = true;
    t.ok((await runAll(3)) > 100, 'the client falls back to HTTP');
    node.isFrozen = false;
    await runAll(8);
    t.equal(await runAll(2), 0);
    await run(1);
    for (const load of loads) t.match(load, { failed: 0, pending: 0 }, `round ${round}`);
    t.strictSame([node.refusals, node.ignoredAttempts, client.congestion.limit], [0, 0, 256]);
  }
});

t.test('Controllers: the client slows down while all writes stall, and then recovers', async (t) => {
  const { node, client, run, sdk } = setup(t);
  for (const round of ROUNDS) {
    node.stalledPrefix = 'inbox';
    await run(25, [sdk('inbox'), 2]);
    t.ok(client.congestion.limit < 256, `round ${round} reduces the limit to ${client.congestion.limit}`);
    node.stalledPrefix = null;
    const shares = await run(30, [sdk('inbox'), 0.3]);
    t.ok(worstFourSeconds(shares.slice(0, 8)) >= 0.7, `the waiting calls are confirmed: ${shares.join(' ')}`);
    const later = sdk('inbox');
    await run(5, [later, 0.8]);
    await run(1);
    t.match(later, { failed: 0, pending: 0 });
    t.equal(client.congestion.limit, 256);
  }
});
