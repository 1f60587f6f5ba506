import t from 'tap';
import { MapModel } from '../../../src/sim/maps/model.js';

const at = (offset: number) => ({ epoch: 'a-1', offset });

/** Returns the model of a map in which two keys are set, and the violations that it reports. */
function setUp(isPartitioned: boolean) {
  const reported: string[] = [];
  const oracle = {
    tuning: { historyMetaTtlMs: 60_000 },
    now: () => 0,
    moment: () => 0,
    count: () => {},
    report: (invariant) => reported.push(invariant),
    mayHaveForked: () => isPartitioned,
  };
  const model = new MapModel('map', { maxKeys: 10, maxBytes: 1000 }, oracle);
  for (const [id, key] of ['k0', 'k1'].entries()) {
    const data = Uint8Array.of(0, 0, 0, id);
    model.sets.push({ op: 'set', key, data, binary: true });
    const entry = { key: '', by: 1, seq: id + 1, data, headers: JSON.stringify({ map: ['set', key] }) };
    model.appended({ previous: at(id), position: at(id + 1), entry, retained: id });
  }
  return { model, reported };
}

/** A client reads at `readAt`, and a leader at `leaderAt` reports the first key as changed. */
function failures({ readAt, leaderAt, isPartitioned }): string[] {
  const { model, reported } = setUp(isPartitioned);
  model.see(at(readAt));
  const write = { op: 'remove', key: 'k0', ifUnchangedSince: `a-1:${readAt}` };
  model.checkWrite(write, model.baseline(), { ok: true, suppressed: 'key_changed', position: at(leaderAt) }, false);
  return reported;
}

t.test(
  'Simulator: an unchanged key may be reported as changed only by a leader that a partition left behind',
  async (t) => {
    t.strictSame(failures({ readAt: 2, leaderAt: 1, isPartitioned: true }), []);
    t.strictSame(failures({ readAt: 2, leaderAt: 1, isPartitioned: false }), ['results are current']);
    t.strictSame(failures({ readAt: 1, leaderAt: 2, isPartitioned: true }), ['conditions hold']);
  },
);

const NEVER = Number.POSITIVE_INFINITY;
const APPLIED = ['a suppressed write is never applied'];

/**
 * One attempt of a call is sent at time 0. The call is applied, and a snapshot follows. A retry is sent at time 900 and reported
 * as suppressed at time 1000. The leader that evaluates it has `retained` of the two entries. `other` is a third attempt.
 */
function suppressionFailures({
  appliedAt,
  endedAt = NEVER,
  publisherCrash = NEVER,
  leaderCrash = NEVER,
  evaluatedAt = 950,
  retained = 2,
  other = null,
}): string[] {
  const reported: string[] = [];
  let now = appliedAt;
  const oracle = {
    tuning: { idempotencyWindowMs: 10_000 },
    now: () => now,
    moment: () => 0,
    count: () => {},
    report: (invariant) => reported.push(invariant),
    mayHaveForked: () => false,
  };
  const model = new MapModel('map', { maxKeys: 10 }, oracle);
  model.unrecordedKeys.sent('retry', { crashedAt: publisherCrash }, 0).endedAt = endedAt;
  if (other) Object.assign(model.unrecordedKeys.sent('retry', { crashedAt: other.crashedAt }, 5), other);
  const data = new Uint8Array(4);
  model.sets.push({ op: 'set', key: 'k', data, binary: true });
  const append = (offset: number, key: string, map: unknown[]): void => {
    const entry = { key, by: 0, seq: 0, data, headers: JSON.stringify({ map }) };
    const leader = { crashedAt: leaderCrash };
    model.appended({ previous: at(offset - 1), position: at(offset), entry, retained: offset - 1, leader });
  };
  append(1, 'retry', ['set', 'k']);
  append(2, '', ['snapshot', 0, 1, 1]);
  now = evaluatedAt;
  model.evaluating('retry', at(2), retained);
  now = 1000;
  model.reportedAsSuppressed('retry', { ...model.baseline(), time: 0 }, 900);
  model.checkSuppressed(model.see(at(2)));
  return reported;
}

t.test('Simulator: a suppressed write may be applied after its retry key has expired', async (t) => {
  t.strictSame(suppressionFailures({ appliedAt: 10_000 }), []);
  t.strictSame(suppressionFailures({ appliedAt: 5000 }), APPLIED);
});

const FORGOTTEN = { appliedAt: 10, publisherCrash: 500, leaderCrash: 500, retained: 1 };

t.test('Simulator: a retry may miss a purged write only if its publisher and its leader have crashed', async (t) => {
  t.strictSame(suppressionFailures(FORGOTTEN), []);
  for (const change of [{ publisherCrash: 1100 }, { leaderCrash: 1100 }, { endedAt: 20 }])
    t.strictSame(suppressionFailures({ ...FORGOTTEN, ...change }), APPLIED, JSON.stringify(change));
});

t.test('Simulator: a retry may miss a write only after that write has left the log', async (t) => {
  t.strictSame(suppressionFailures({ ...FORGOTTEN, retained: 0 }), [], 'an empty log');
  t.strictSame(suppressionFailures({ ...FORGOTTEN, retained: 2 }), APPLIED, 'a snapshot without a purge');
  t.strictSame(suppressionFailures({ ...FORGOTTEN, evaluatedAt: 1100 }), APPLIED, 'a purge after the result');
});

t.test('Simulator: a crashed attempt does not excuse a key that another node had to record', async (t) => {
  const other = { endedAt: 20, isApplied: true, crashedAt: NEVER };
  const failuresWith = (change) =>
    suppressionFailures({ ...FORGOTTEN, publisherCrash: 1, other: { ...other, ...change } });
  t.strictSame(failuresWith({}), APPLIED, 'a healthy publisher');
  t.strictSame(failuresWith({ crashedAt: 280 }), APPLIED, 'a crash after the key was recorded');
  for (const change of [{ crashedAt: 260 }, { endedAt: 660 }, { isApplied: false }])
    t.strictSame(failuresWith(change), [], JSON.stringify(change));
});

t.test('Simulator: a map may return to the revision of a backup only after a restore', async (t) => {
  for (const isRestored of [false, true]) {
    const { model, reported } = setUp(false);
    const backedUp = model.see(at(1));
    model.see(at(2));
    if (isRestored) model.rollBack(backedUp);
    model.see(at(1), model.baseline());
    t.strictSame(reported, isRestored ? [] : ['results are current']);
  }
});
