/** Each exception in the oracle of durable history, with a nearby case that must still be reported. */
import t from 'tap';
import { LogModel } from '../../src/sim/durable/log-model.js';
import { DurableStage } from './durable-stage.js';

const CHANNEL = { name: 'a', size: 2, ttlMs: 10_000, isPurged: false, isLarge: false };
const at = (offset, epoch = 'x-1') => ({ epoch, offset });

/** Returns a model in which clients have seen two messages, and the violations that it reports. */
function setUp(overrides = {}) {
  const state = { now: 0 };
  const violations = [];
  const model = new LogModel(CHANNEL, {
    now: () => state.now,
    clockDriftMs: () => 0,
    hasReplacedLeader: () => false,
    mayReset: () => false,
    lastUncopied: () => undefined,
    report: (invariant) => violations.push(invariant),
    expiresStreams: false,
    ...overrides,
  });
  for (const id of [1, 2]) model.seeMessage({ id, channel: CHANNEL, requestedAt: 0 }, at(id));
  /** Checks a read that ends at `last` and has no messages. */
  const readNothing = (last = 2) => {
    model.checkRead('reader', model.baseline(), at(last), []);
    return violations;
  };
  const reset = () => {
    const head = { lastOffset: 0, epochHistory: [{ epoch: 'y-1', from: 1 }] };
    model.observe({ changes: [{ stored: { channel: 'a' }, head }] });
    model.seePosition(at(0, 'y-1'));
    return violations;
  };
  return { state, model, readNothing, reset };
}

const LOST = ['committed messages survive'];
const RESET = ['only forget resets a channel'];

t.test('Durable oracle: a message may be missing after its TTL, but not shortly before', async (t) => {
  for (const [now, clockDriftMs, expected] of [
    [10_000, 0, []],
    [9800, 0, LOST],
    [9500, 500, []],
    [9000, 500, LOST],
  ]) {
    const { state, readNothing } = setUp({ clockDriftMs: () => clockDriftMs });
    state.now = now;
    t.strictSame(readNothing(), expected, `at ${now} ms with a drift of ${clockDriftMs} ms`);
  }
});

t.test('Durable oracle: a purge excuses only the messages before it', async (t) => {
  const { state, model, readNothing } = setUp();
  model.purge()(true);
  t.strictSame(readNothing(), []);
  state.now = 1;
  model.seeMessage({ id: 3, channel: CHANNEL, requestedAt: 1 }, at(3));
  t.strictSame(readNothing(3), LOST);
});

t.test('Durable oracle: only a replaced leader of the same channel may answer with an older state', async (t) => {
  t.strictSame(setUp({ hasReplacedLeader: (channel) => channel === 'a' }).readNothing(0), []);
  t.strictSame(setUp({ hasReplacedLeader: (channel) => channel === 'b' }).readNothing(0), LOST);
  const stage = new DurableStage();
  const [leader, follower] = stage.replicas;
  for (const [paused, expected] of [
    [follower, false],
    [leader, true],
  ]) {
    stage.cluster.stall(paused, 12_000);
    t.equal(stage.run().cluster.hasReplacedLeader('orders'), expected);
    stage.run().settle();
  }
});

t.test('Durable oracle: a channel may restart only if it was forgotten or has expired', async (t) => {
  t.strictSame(setUp({ mayReset: (channel) => channel === 'a' }).reset(), []);
  t.strictSame(setUp({ mayReset: (channel) => channel === 'b' }).reset(), RESET);
  t.strictSame(setUp({ expiresStreams: true }).reset(), RESET);
  const expired = setUp({ expiresStreams: true });
  expired.state.now = 10_000;
  t.strictSame(expired.reset(), []);
});

t.test('Durable oracle: forgetting one of three disks excuses no reset, but forgetting two does', async (t) => {
  const { cluster, replicas } = new DurableStage();
  const results = replicas.slice(1).map((site) => {
    cluster.loseDisk(site, 'retire');
    cluster.rosters.forget(site.nodeId);
    return cluster.rosters.mayReset('orders');
  });
  t.strictSame(results, [false, true]);
});

t.test('Durable oracle: forgotten disks excuse only the messages that had not been copied', async (t) => {
  for (const [uncopied, expected] of [
    [at(2), []],
    [at(1), LOST],
    [at(2, 'y-1'), LOST],
  ])
    t.strictSame(setUp({ lastUncopied: () => uncopied }).readNothing(), expected, JSON.stringify(uncopied));
});
