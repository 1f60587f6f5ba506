/** Each exception in the oracle of named consumers, with a nearby case that must still be reported. */
import t from 'tap';
import { ConsumerModel } from '../../../src/sim/durable/oracle/consumer-model.js';
import { DeadLetters } from '../../../src/sim/durable/oracle/dead-letters.js';
import { LogModel } from '../../../src/sim/durable/oracle/log-model.js';
import { DurableStage } from '../stages/durable-stage.js';

const CHANNEL = { name: 'a', size: 2, ttlMs: 10_000, isPurged: false, isLarge: false };
const at = (offset, epoch = 'x-1') => ({ epoch, offset });
const message = (offset, epoch = 'x-1') => ({
  channel: 'a',
  data: Uint8Array.of(0, 0, 0, offset),
  binary: true,
  position: at(offset, epoch),
});

/** Returns the model of a consumer whose channel has two messages, and the violations that it reports. */
function setUp({ mayRestartEmpty = false, isDeadLetter = undefined, blocksChannel = false } = {}) {
  const state = { now: 0 };
  const violations = [];
  const deps = { now: () => state.now, report: (invariant) => violations.push(invariant) };
  const log = new LogModel(CHANNEL, {
    ...deps,
    clockDriftMs: () => 0,
    mayReset: () => true,
    mayRestartEmpty: () => mayRestartEmpty,
    lastUncopied: () => undefined,
    expiresLogs: false,
  });
  const write = (lastOffset, epoch) => {
    const head = { lastOffset, epochHistory: [{ epoch, from: 1 }] };
    log.observe({ changes: [{ stored: { channel: 'a' }, head }] });
  };
  const publish = (id) => {
    write(id, 'x-1');
    log.seeMessage({ id, channel: CHANNEL, requestedAt: 0 }, at(id));
  };
  publish(1);
  publish(2);
  return {
    state,
    violations,
    write,
    publish,
    model: new ConsumerModel('workers', log, { ...deps, isDeadLetter, blocksChannel }),
  };
}

const UNDONE = ['confirmed acknowledgements are final'];
const TWO_WORKERS = ['a leased message has one worker'];

t.test('Consumer oracle: only a request that began before the confirmation may receive the message', async (t) => {
  const { state, model, violations } = setUp();
  state.now = 10;
  model.acknowledge(at(1), [1])();
  model.delivered(message(1), 5);
  t.strictSame(violations, []);
  model.delivered(message(1), 11);
  t.strictSame(violations, UNDONE);
});

t.test('Consumer oracle: acknowledgements survive a reset, unless the channel restarts empty', async (t) => {
  for (const mayRestartEmpty of [true, false]) {
    const { model, violations, write } = setUp({ mayRestartEmpty });
    model.acknowledge(at(1), [1])();
    write(1, 'y-1');
    model.delivered(message(1, 'y-1'), 5);
    t.strictSame(violations, mayRestartEmpty ? [] : UNDONE);
    model.acknowledge(at(1, 'y-1'), [1])();
    model.delivered(message(1, 'y-1'), 5);
    t.equal(violations.length, mayRestartEmpty ? 1 : 2, 'the new history is checked too');
  }
});

t.test('Consumer oracle: a release ends only its own lease, unless it is late and has no token', async (t) => {
  for (const [confirmedAt, hasToken, expected] of [
    [50, false, TWO_WORKERS],
    [150, false, []],
    [150, true, TWO_WORKERS],
  ]) {
    const { state, model, violations } = setUp();
    const confirm = model.release([model.leased(at(1), 100)], hasToken);
    model.leased(at(1), 1000);
    t.strictSame(violations, []);
    state.now = confirmedAt;
    confirm();
    state.now = 200;
    model.leased(at(1), 1000);
    t.strictSame(violations, expected);
  }
});

t.test(
  'Consumer oracle: a release outlasts a restore only if it is pending and the backup has its message',
  async (t) => {
    for (const [isPending, lastOffset, expected] of [
      [true, 2, []],
      [false, 2, TWO_WORKERS],
      [true, 1, TWO_WORKERS],
    ]) {
      const { state, model, violations } = setUp();
      const rollBack = model.checkpoint();
      model.release([model.leased(at(2), 1000)], false, () => isPending);
      state.now = 10;
      rollBack(lastOffset);
      state.now = 20;
      model.leased(at(2), 1000);
      model.leased(at(2), 1000);
      t.strictSame(violations, expected);
    }
  },
);

t.test('Consumer oracle: a restore ends a lease that has no pending release', async (t) => {
  const { state, model, violations } = setUp();
  const rollBack = model.checkpoint();
  model.leased(at(2), 1000);
  state.now = 10;
  rollBack(2);
  model.leased(at(2), 1000);
  t.strictSame(violations, []);
});

t.test('Consumer oracle: a subscription whose consumer a restore has lost does not bind the next one', async (t) => {
  const skipped = ['messages are delivered until acknowledged'];
  for (const [hasConsumer, subscribedAt, expected] of [
    [false, 5, []],
    [false, 15, skipped],
    [true, 5, skipped],
  ]) {
    const { state, model, violations } = setUp();
    const rollBack = model.checkpoint();
    state.now = 10;
    rollBack(2, hasConsumer);
    state.now = 20;
    model.delivered(message(1), subscribedAt, subscribedAt);
    model.checkContinues(null, at(2));
    t.strictSame(violations, expected);
  }
});

t.test('Consumer oracle: a gap covers only the messages that retention had removed', async (t) => {
  const { model, publish } = setUp();
  model.delivered(message(1), 0);
  publish(3);
  t.equal(model.firstUnfinished(), 1);
  model.sawGap();
  publish(4);
  t.equal(model.firstUnfinished(), 2);
});

t.test(
  'Consumer oracle: with whenFull: refuse, a gap covers expired messages but not those beyond the size',
  async (t) => {
    const { state, model, publish } = setUp({ blocksChannel: true });
    model.delivered(message(1), 0);
    publish(3);
    model.sawGap();
    t.equal(model.firstUnfinished(), 1);
    state.now = CHANNEL.ttlMs;
    model.sawGap();
    t.equal(model.firstUnfinished(), null);
  },
);

t.test('Consumer oracle: a subscription may skip only acknowledged messages', async (t) => {
  const { model, violations } = setUp();
  model.delivered(message(1), 0);
  model.acknowledge(at(1), [1]);
  model.checkContinues(null, at(2));
  t.strictSame(violations, []);
  model.checkContinues(null, at(3));
  t.strictSame(violations, ['messages are delivered until acknowledged']);
});

t.test('Consumer oracle: a message without an acknowledgement must be in the dead-letter channel', async (t) => {
  t.equal(setUp({ isDeadLetter: (id) => id === 1 }).model.firstUnfinished(), 2);
});

t.test('Consumer oracle: a restore undoes only the acknowledgements after the start of its backup', async (t) => {
  const { state, model, violations } = setUp();
  model.acknowledge(at(1), [1])();
  state.now = 10;
  const rollBack = model.checkpoint();
  model.acknowledge(at(2), [2])();
  rollBack(2);
  model.delivered(message(2), 20);
  t.strictSame(violations, []);
  model.delivered(message(1), 20);
  t.strictSame(violations, UNDONE);
});

t.test('Consumer oracle: a message that was acknowledged after a backup must be delivered again', async (t) => {
  const { model } = setUp();
  const rollBack = model.checkpoint();
  model.acknowledge(at(1), [1])();
  model.backupEnded();
  model.acknowledge(at(2), [2])();
  rollBack(2);
  t.equal(model.firstUnfinished(), 2);
});

t.test(
  'Consumer oracle: a restore may lose only the dead letters from during a backup of several stores',
  async (t) => {
    for (const [isShared, excused] of [
      [false, [2]],
      [true, []],
    ]) {
      const letters = new DeadLetters({ mayRestartEmpty: () => false, uncopied: new Map() });
      letters.onSynced(message(1).data);
      letters.backupBegan();
      letters.onSynced(message(2).data);
      letters.backupEnded(isShared);
      letters.onSynced(message(3).data);
      letters.rollBack();
      t.strictSame(
        [1, 2, 3].filter((id) => letters.has(id)),
        excused,
      );
    }
  },
);

t.test('Consumer oracle: a restore may not lose the dead letters from during an earlier backup', async (t) => {
  for (const isShared of [false, true]) {
    const { consumers } = new DurableStage({ nodes: 1 }).sim;
    consumers.checkpoint();
    consumers.deadLetters.onSynced(message(1).data);
    consumers.backupEnded(false);
    const rollBack = consumers.checkpoint();
    consumers.backupEnded(isShared);
    rollBack();
    t.equal(consumers.deadLetters.has(1), false);
  }
});
