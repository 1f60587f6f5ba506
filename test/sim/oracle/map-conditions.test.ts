import t from 'tap';
import { MapModel } from '../../../src/sim/maps/model.js';

const at = (offset: number) => ({ epoch: 'a-1', offset });

/** Two keys are set. A client reads at `readAt`, and a leader at `leaderAt` reports the first key as changed. */
function failures({ readAt, leaderAt, isPartitioned }): string[] {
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

/** One attempt of a call is sent at time 0 and applied. Another attempt is reported as suppressed at time 1000. */
function suppressionFailures({
  appliedAt,
  endedAt = NEVER,
  publisherCrash = NEVER,
  leaderCrash = NEVER,
  snapshotAt = NEVER,
}): string[] {
  const reported: string[] = [];
  const oracle = {
    tuning: { idempotencyWindowMs: 10_000 },
    now: () => 1000,
    count: () => {},
    report: (invariant) => reported.push(invariant),
    mayHaveForked: () => false,
  };
  const model = new MapModel('map', {}, oracle);
  model.unrecordedKeys.sent('retry', { crashedAt: publisherCrash }, 0).endedAt = endedAt;
  model.reportedAsSuppressed('retry', { ...model.baseline(), time: 0 });
  const leader = { crashedAt: leaderCrash };
  const parent = { parent: null, op: 'remove', key: 'k', writer: { key: 'retry' }, leader, time: appliedAt };
  model.checkSuppressed({ parent, op: 'snapshot', writer: { key: '' }, time: snapshotAt });
  return reported;
}

t.test('Simulator: a suppressed write may be applied after its retry key has expired', async (t) => {
  t.strictSame(suppressionFailures({ appliedAt: 10_000 }), []);
  t.strictSame(suppressionFailures({ appliedAt: 5000 }), APPLIED);
});

t.test('Simulator: a retry may miss a purged write only if its publisher and its leader have crashed', async (t) => {
  const forgotten = { appliedAt: 10, publisherCrash: 500, leaderCrash: 500, snapshotAt: 700 };
  t.strictSame(suppressionFailures(forgotten), []);
  for (const change of [{ publisherCrash: 1100 }, { leaderCrash: 1100 }, { snapshotAt: 1100 }, { endedAt: 20 }])
    t.strictSame(suppressionFailures({ ...forgotten, ...change }), APPLIED, JSON.stringify(change));
});
