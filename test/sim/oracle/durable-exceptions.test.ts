/** Each exception in the oracle of durable history, with a nearby case that must still be reported. */
import t from 'tap';
import { ForwardModel } from '../../../src/sim/durable/oracle/forward-model.js';
import { LogModel } from '../../../src/sim/durable/oracle/log-model.js';
import { DurableStage } from '../stages/durable-stage.js';

const CHANNEL = { name: 'a', size: 2, ttlMs: 10_000, isPurged: false, isLarge: false };
const at = (offset, epoch = 'x-1') => ({ epoch, offset });

/** Returns a model in which clients have seen two messages, and the violations that it reports. */
function setUp(overrides = {}) {
  const state = { now: 0 };
  const violations = [];
  const model = new LogModel(CHANNEL, {
    now: () => state.now,
    clockDriftMs: () => 0,
    mayRestartEmpty: () => false,
    mayReset: () => false,
    lastUncopied: () => undefined,
    report: (invariant) => violations.push(invariant),
    expiresLogs: false,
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
  return { state, model, violations, readNothing, reset };
}

const LOST = ['committed messages survive'];
const RESET = ['only forget resets a channel'];

t.test('Durable oracle: a message may be missing after its TTL, but not shortly before', async (t) => {
  for (const [now, clockDriftMs, expected] of [
    [10_000, 0, []],
    [9980, 0, LOST],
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

t.test('Durable oracle: no read may show an older state', async (t) => {
  t.strictSame(setUp().readNothing(0), LOST);
  const { model, violations } = setUp();
  model.purge()(true);
  model.checkRead('reader', model.baseline(), at(2), [{ position: at(2) }]);
  t.strictSame(violations, ['purged messages stay deleted']);
});

t.test('Durable oracle: a channel that keeps a replica may lose its positions, but not its messages', async (t) => {
  for (const [mayRestartEmpty, expected] of [
    [true, []],
    [false, LOST],
  ]) {
    const { model, reset } = setUp({ mayReset: () => true, mayRestartEmpty: () => mayRestartEmpty });
    const violations = reset();
    model.checkRead('reader', model.baseline(), at(0, 'y-1'), []);
    t.strictSame(violations, expected);
  }
});

t.test('Durable oracle: a restore may remove only the messages after the start of its backup', async (t) => {
  const third = { id: 3, channel: CHANNEL, requestedAt: 0 };
  const restored = () => {
    const stage = setUp();
    const rollBack = stage.model.checkpoint();
    stage.model.seeMessage(third, at(3));
    rollBack();
    return stage;
  };
  const { model, violations, readNothing } = restored();
  model.checkFailedRecovery('client', at(3), at(2), 'unknown_epoch');
  model.seeMessage({ ...third, id: 4 }, at(3, 'x-2'));
  t.strictSame(violations, []);
  t.strictSame(readNothing(3), ['committed offsets are final', ...LOST]);
  t.strictSame(restored().readNothing(), LOST);
  const reused = restored();
  reused.model.seeMessage({ ...third, id: 4 }, at(3));
  t.strictSame(reused.violations, ['unique positions']);
});

t.test(
  'Durable oracle: a purge excuses missing messages after a restore only if it began before the backup ended',
  async (t) => {
    for (const [steps, expected] of [
      [['purge', 'confirm', 'end'], []],
      [['purge', 'end', 'confirm'], []],
      [['end', 'purge', 'confirm'], LOST],
    ]) {
      const { model, readNothing } = setUp();
      const rollBack = model.checkpoint();
      const purges = [];
      const actions = {
        purge: () => purges.push(model.purge()),
        confirm: () => purges[0](true),
        end: () => model.backupEnded(),
      };
      for (const step of steps) actions[step]();
      rollBack();
      t.strictSame(readNothing(), expected);
    }
  },
);

t.test(
  'Durable oracle: a channel may return to an earlier position only after its messages have expired',
  async (t) => {
    for (const [now, expected] of [
      [10_000, []],
      [0, LOST],
    ]) {
      const { state, model, readNothing } = setUp();
      state.now = now;
      model.allowRevival({ epochHistory: [{ epoch: 'x-1', from: 1 }], committed: 0 });
      t.strictSame(readNothing(0), expected);
    }
  },
);

t.test('Durable oracle: a conditional publish directly follows its position, or is never stored', async (t) => {
  for (const [offset, hasConflict, expected] of [
    [3, false, []],
    [4, false, ['ifPosition is honored']],
    [3, true, ['a refused message is not stored']],
  ]) {
    const { model, violations } = setUp();
    const publication = { id: 3, channel: CHANNEL, requestedAt: 0, ifPosition: model.lastPosition() };
    if (hasConflict) model.seeRefusal(publication);
    model.seeMessage(publication, at(offset));
    t.strictSame(violations, expected);
  }
});

t.test('Durable oracle: a channel may restart only if it was forgotten or has expired', async (t) => {
  t.strictSame(setUp({ mayReset: (channel) => channel === 'a' }).reset(), []);
  t.strictSame(setUp({ mayReset: (channel) => channel === 'b' }).reset(), RESET);
  t.strictSame(setUp({ expiresLogs: true }).reset(), RESET);
  const expired = setUp({ expiresLogs: true });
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
  t.notOk(cluster.rosters.mayRestartEmpty('orders'), 'one replica remains');
});

t.test('Durable oracle: a lost disk counts as forgotten only if no remaining node knows it', async (t) => {
  for (const isKnown of [true, false]) {
    const { cluster, replicas } = new DurableStage({ nodes: 4 });
    for (const site of isKnown ? replicas : cluster.sites) cluster.loseDisk(site, 'retire');
    for (const { nodeId } of replicas.slice(1)) cluster.rosters.forget(nodeId);
    t.equal(cluster.rosters.mayRestartEmpty('orders'), !isKnown);
  }
});

t.test('Durable oracle: forgotten disks excuse only the messages that had not been copied', async (t) => {
  for (const [uncopied, expected] of [
    [at(2), []],
    [at(1), LOST],
    [at(2, 'y-1'), LOST],
  ])
    t.strictSame(setUp({ lastUncopied: () => uncopied }).readNothing(), expected, JSON.stringify(uncopied));
});

t.test(
  'Durable oracle: a deleted stream may return only if no other replica is running or has its record',
  async (t) => {
    const GONE = ['deleted and expired streams stay gone'];
    for (const [isRunning, hasRecord, expected] of [
      [false, false, []],
      [true, false, GONE],
      [false, true, GONE],
    ]) {
      const { sim, cluster } = new DurableStage();
      sim.streams.begin();
      sim.waitFor(() => (sim.streams.streams[0]?.isCreated ? null : 'no stream exists'));
      const [stream] = sim.streams.streams;
      const [site, ...others] = cluster.sites;
      cluster.crash(site, false);
      for (const other of others) {
        if (!isRunning) cluster.crash(other, false);
        if (!hasRecord) other.disk.logs.delete(`stream ${stream.name}`);
      }
      cluster.revertDisk(site, site.disk.snapshot());
      Object.assign(stream, { mayBeGone: true, isGone: true });
      sim.streams.sawEnd(stream, stream, at(stream.tail), false);
      t.strictSame(
        sim.violations.map(({ invariant }) => invariant),
        expected,
      );
    }
  },
);

t.test('Durable oracle: the start of a stream may be gone only if it had not been copied', async (t) => {
  for (const isUncopied of [true, false]) {
    const { sim, cluster } = new DurableStage();
    sim.streams.begin();
    sim.waitFor(() => (sim.streams.streams[0]?.isCreated ? null : 'no stream exists'));
    const stream = Object.assign(sim.streams.streams[0], { mayBeGone: false });
    if (isUncopied) cluster.rosters.uncopied.set(`stream ${stream.name}`, at(1));
    sim.streams.send = (_ask, done) => done({ outcome: 'gone' });
    const results = [];
    sim.streams.read(stream, 'start', (isComplete) => results.push(isComplete));
    t.strictSame([results, sim.violations.length], [[isUncopied], isUncopied ? 0 : 1]);
  }
});

t.test('Durable oracle: one lost disk needs an operator only after a failed purge with two replicas', async (t) => {
  for (const [replicas, failedPurges, firstOffset, expected] of [
    [2, 1, 2, true],
    [3, 1, 2, false],
    [2, 0, 2, false],
    [2, 1, 1, false],
  ]) {
    const stage = new DurableStage();
    const [copying, outdated, lost] = stage.replicas;
    stage.publish(copying);
    stage.cluster.loseDisk(lost, 'wipe');
    const change = ({ disk }, fields) => {
      const log = disk.logs.get('orders');
      log.entries.clear();
      log.head = { ...log.head, ...fields };
    };
    change(copying, { term: 9, holes: [{ from: 1, to: 1 }] });
    change(outdated, { firstOffset });
    stage.cluster.rosters.newestSettled = () => ({ replicas });
    stage.model.failedPurges = failedPurges;
    t.equal(stage.sim.nemesis.hasLostPurgedMessages(), expected);
  }
});

t.test('Durable oracle: only a read that was pending during a restore may miss the lost messages', async (t) => {
  for (const [end, expected] of [
    [2, []],
    [1, ['committed messages survive']],
  ] as const) {
    const { model, violations } = setUp();
    const rollBack = model.checkpoint();
    model.seeMessage({ id: 3, channel: CHANNEL, requestedAt: 0 }, at(3));
    const pending = model.baseline();
    rollBack();
    const read = (before, last: number): void =>
      model.checkRead('reader', before, at(last), [{ position: at(1) }, { position: at(2) }].slice(0, last));
    read(pending, end);
    t.strictSame(violations, expected);
    model.seeMessage({ id: 4, channel: CHANNEL, requestedAt: 0 }, at(3, 'x-2'));
    read(model.baseline(), 2);
    t.strictSame(violations, [...expected, 'committed messages survive']);
  }
});

t.test('Durable oracle: a position counts as lost only if it followed the backup and has not returned', async (t) => {
  const { model } = setUp();
  const third = { id: 3, channel: CHANNEL, requestedAt: 0 };
  const rollBack = model.checkpoint();
  model.seeMessage(third, at(3));
  t.equal(model.mayBeLost(at(3)), false);
  rollBack();
  t.strictSame([model.mayBeLost(at(2)), model.mayBeLost(at(3))], [false, true]);
  for (const offset of [2, 4]) model.seeUnverified(at(offset));
  t.strictSame([model.mayBeLost(at(2)), model.mayBeLost(at(4))], [false, true]);
  model.seeMessage(third, at(3));
  t.equal(model.mayBeLost(at(3)), false);
});

t.test('Durable oracle: a restore may lose a forwarded copy only from during a backup of several stores', async (t) => {
  for (const [isShared, required] of [
    [false, 0],
    [true, 1],
  ] as const) {
    const deps = { now: () => 0, report() {}, mayHaveLost: () => false };
    const model = new ForwardModel(new Map([['target', { size: 10 }]]), deps);
    const { id, stored } = model.publish('source', ['target']);
    stored(1);
    model.backupBegan();
    model.copySynced(id, 'target');
    model.backupEnded(isShared)();
    t.equal(model.missing().length, required);
  }
});
