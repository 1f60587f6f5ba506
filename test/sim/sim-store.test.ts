/** Tests the faults of the simulated disk and its assertions of the Store contract. */
import t from 'tap';
import type { StoreBatch, StoreRecord } from '../../src/core/history/durable/store.js';
import { SimDisk, SimStore } from '../../src/sim/world/sim-store.js';
import { type Host, VirtualTime } from '../../src/sim/world/time.js';

const NODE: StoreRecord = { kind: 'node', nodeId: 'n1', diskId: 'd1', replacesDamaged: false, rosters: null };
const STREAM: StoreRecord = {
  kind: 'stream',
  channel: 'a',
  term: 1,
  epochHistory: [],
  lastOffset: 0,
  size: 5,
  ttlMs: 1000,
  time: 0,
};

function batch(ids: readonly number[], removed: readonly number[] = [], record = STREAM): StoreBatch {
  return { added: ids.map((id) => ({ id, record })), removed, setAside: [] };
}

/** Returns an open disk that holds record 1. */
function setUp(onFailure?: () => void) {
  const time = new VirtualTime();
  const host: Host = { alive: true, stalledUntil: 0, endTurn: () => {} };
  const disk = new SimDisk(time);
  const store = disk.open(host, onFailure);
  const run = (ms: number): void => {
    const end = time.now + ms;
    while (time.step(end));
  };
  const reload = (): { ids: number[]; wasDamaged: boolean } => {
    const { records, wasDamaged } = disk.open(host).load();
    disk.close(false);
    return { ids: [...records].map(({ id }) => id), wasDamaged };
  };
  store.write(batch([1], [], NODE), () => {});
  run(10);
  return { host, disk, store, run, reload };
}

t.test('SimDisk: a power loss keeps or loses the unsynced batch as a whole', async (t) => {
  for (const keeps of [true, false]) {
    const { disk, store, run, reload } = setUp();
    store.write(batch([2, 3], [1]), () => t.fail('the batch was reported as synced'));
    disk.close(keeps);
    run(10);
    t.strictSame(reload().ids, keeps ? [2, 3] : [1]);
  }
});

t.test('SimDisk: a stall delays the sync in progress', async (t) => {
  const { disk, store, run } = setUp();
  let isSynced = false;
  store.write(batch([2]), () => {
    isSynced = true;
  });
  disk.stall(500);
  run(400);
  t.equal(isSynced, false);
  run(200);
  t.equal(isSynced, true);
});

t.test('SimDisk: a sync completes while the process is paused', async (t) => {
  const { host, disk, store, run, reload } = setUp();
  store.write(batch([2]), () => t.fail('a paused process received a callback'));
  host.stalledUntil = 1000;
  run(10);
  disk.close(false);
  run(2000);
  t.strictSame(reload().ids, [1, 2]);
});

t.test('SimDisk: a failed sync is reported instead of confirmed', async (t) => {
  const events: string[] = [];
  const { disk, store, run } = setUp(() => events.push('failed'));
  disk.failsNextSync = true;
  store.write(batch([2]), () => events.push('synced'));
  run(10);
  t.strictSame(events, ['failed']);
});

t.test('SimDisk: damage is reported until a record is written, and a wipe or rollback is not reported', async (t) => {
  const { host, disk, run, reload } = setUp();
  disk.close(false);
  const backup = disk.snapshot();
  disk.damage();
  t.strictSame(reload(), { ids: [], wasDamaged: true });
  t.strictSame(reload(), { ids: [], wasDamaged: true });
  disk.open(host).write(batch([7]), () => {});
  run(10);
  disk.close(false);
  t.strictSame(reload(), { ids: [7], wasDamaged: false });
  disk.restore(backup);
  t.strictSame(reload(), { ids: [1], wasDamaged: false });
  disk.wipe();
  t.strictSame(reload(), { ids: [], wasDamaged: false });
});

t.test('SimStore: violations of the contract throw', async (t) => {
  const { store } = setUp();
  t.type(store, SimStore);
  const write = (one: StoreBatch) => () => store.write(one, () => {});
  t.throws(write(batch([1])), /IDs must increase/);
  t.throws(write(batch([3, 2])), /IDs must increase/);
  t.throws(write(batch([], [2])), /not in the store/);
  t.throws(write(batch([], [1, 1])), /twice/);
  t.throws(write(batch([2], [], NODE)), /two node records/);
  t.doesNotThrow(write(batch([2], [1], NODE)));
  t.throws(write(batch([3])), /in flight/);
  store.load();
  t.throws(() => store.load(), /loaded twice/);
});
