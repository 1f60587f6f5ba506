/** Tests the faults of the simulated disk and its assertions of the Store contract. */
import t from 'tap';
import type { Head, LogOperation, StoreBatch } from '../../src/core/history/durable/model/store.js';
import { SimDisk, SimStore } from '../../src/sim/world/sim-store.js';
import { type Host, VirtualTime } from '../../src/sim/world/time.js';

const HEAD: Head = {
  term: 1,
  epochHistory: [],
  firstOffset: 1,
  lastOffset: 0,
  committed: 0,
  holes: [],
  size: 5,
  ttlMs: 1000,
  firstTime: 0,
  lastTime: 0,
  touchedAt: 0,
  publishers: [],
  revision: 0,
};
const ENTRY = { key: '', by: 1, seq: 1, binary: false, data: new Uint8Array(1), headers: '', time: 0 };

/** Returns a batch that writes and removes channels, which are named by numbers. */
function batch(
  ids: readonly number[],
  removed: readonly number[] = [],
  head = HEAD,
  operations: LogOperation[] = [],
): StoreBatch {
  const stored = (id: number) => ({ channel: String(id), head: null, attachments: new Map(), bytes: 0 });
  const changes = [...ids, ...removed].map((id, i) => ({
    stored: stored(id),
    operations,
    head: i < ids.length ? head : null,
  }));
  return { node: null, changes };
}

/** Returns an open disk that holds channel 1. */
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
    const { wasDamaged } = disk.open(host);
    disk.close(false);
    return { ids: [...disk.logs.keys()].map(Number), wasDamaged };
  };
  store.write(batch([1]), () => {});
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
  const write = (one: StoreBatch) => () => {
    const { store, run } = setUp();
    store.write(one, () => {});
    run(10);
  };
  const add = { kind: 'add', from: 1, entries: [ENTRY] } as const;
  t.throws(write(batch([2, 2])), /twice/);
  t.throws(write(batch([1], [], { ...HEAD, lastOffset: 1 })), /which is missing/);
  t.throws(write(batch([1], [], HEAD, [add])), /does not list/);
  t.throws(write(batch([1], [], { ...HEAD, lastOffset: 1 }, [add, add])), /added twice/);
  t.doesNotThrow(write(batch([1], [], { ...HEAD, lastOffset: 1 }, [add])));
  const { store } = setUp();
  t.type(store, SimStore);
  t.throws(() => store.read(store.open('1'), { from: 1, to: 1 }, 1, () => {}), /not on disk/);
  store.write(batch([2]), () => {});
  t.throws(() => store.write(batch([3]), () => {}), /in flight/);
});
