/** Checks the contract of the Store port against LevelDB and against the simulator's store, which must agree. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { Roster } from '../../src/core/history/durable/roster.js';
import type { Store, StoreRecord } from '../../src/core/history/durable/store.js';
import { SimDisk } from '../../src/sim/world/sim-store.js';
import { VirtualTime } from '../../src/sim/world/time.js';
import type { LevelStore } from '../../src/storage/level-store.js';
import fc from '../property.js';
import { entry, Model, open, temporaryDirectory, write } from './stores.js';

/** A disk that outlives the stores that are opened on it. */
interface Disk {
  /** Closes the previous store and opens a new one. */
  open(options?: { isNearlyFull?: boolean; isDamaged?: boolean }): Promise<Store>;
  setAsideOffsets(): number[];
}

function realDisk(t: Test): Disk {
  const directory = temporaryDirectory(t);
  let store: LevelStore | undefined;
  t.teardown(() => store?.close());
  return {
    async open({ isNearlyFull, isDamaged } = {}) {
      await store?.close();
      if (isDamaged) rmSync(join(directory, 'db/CURRENT'));
      store = await open(directory, [], { minFreeBytes: isNearlyFull ? Number.MAX_SAFE_INTEGER : 1 });
      return store;
    },
    setAsideOffsets: () =>
      readdirSync(join(directory, 'set-aside'))
        .flatMap((name) =>
          readFileSync(join(directory, 'set-aside', name), 'utf8')
            .trim()
            .split('\n'),
        )
        .map((line) => JSON.parse(line).offset),
  };
}

function simulatedDisk(t: Test): Disk {
  const time = new VirtualTime();
  const disk = new SimDisk(time);
  const timer = setInterval(() => {
    while (time.step(Number.POSITIVE_INFINITY));
  });
  t.teardown(() => clearInterval(timer));
  return {
    async open({ isNearlyFull = false, isDamaged } = {}) {
      disk.close(true);
      if (isDamaged) disk.damage();
      disk.isNearlyFull = isNearlyFull;
      return disk.open({ alive: true, stalledUntil: 0, endTurn: () => undefined });
    },
    setAsideOffsets: () => disk.setAside.map(({ offset }) => offset),
  };
}

function contentsOf(store: Store) {
  const { wasDamaged, records } = store.load();
  return { wasDamaged, records: [...records] };
}

const MAX = Number.MAX_SAFE_INTEGER;
const ROSTER: Roster = {
  number: MAX,
  members: [
    { nodeId: 'a', diskId: '1', zone: 'zürich' },
    { nodeId: 'b', diskId: '2', zone: '' },
  ],
  voters: [{ nodeId: 'a', diskId: '1' }],
  replicas: 3,
  minMembers: 2,
};
const NODE = { kind: 'node', nodeId: 'a', diskId: '1', replacesDamaged: false } as const;

/** Records with empty, typical and extreme values in each field. */
const NODES: readonly StoreRecord[] = [
  { ...NODE, nodeId: '', replacesDamaged: true, rosters: null },
  { ...NODE, rosters: { clusterId: '', settled: null, unsettled: [], forgotten: [] } },
  { ...NODE, rosters: { clusterId: 'c', settled: ROSTER, unsettled: [ROSTER, ROSTER], forgotten: ROSTER.voters } },
];
const OTHERS: readonly StoreRecord[] = [
  { kind: 'stream', channel: '', term: 0, epochHistory: [], lastOffset: 0, size: 0, ttlMs: 0, time: 0 },
  {
    kind: 'stream',
    channel: '\ufeff注文.🚀',
    term: 2 ** 32,
    epochHistory: [
      { epoch: 'a1', from: 0, unverified: false },
      { epoch: 'b2', from: MAX, unverified: true },
    ],
    lastOffset: MAX,
    size: 100_000,
    ttlMs: 31_536_000_000.5,
    time: -1.25,
  },
  { ...entry(0, ''), channel: '', by: 0, time: 0 },
  { ...entry(1), channel: '\ufeff注文.🚀', offset: MAX, key: 'clé\0', by: MAX, seq: 2 ** 32, headers: '{"a":"é"}' },
  entry(2, new Uint8Array([0, 255, 128])),
  entry(3, new Uint8Array(70_000).fill(9)),
];

for (const [name, createDisk] of Object.entries({ LevelStore: realDisk, SimStore: simulatedDisk })) {
  t.test(`${name}: a new store is empty and reports the time and free space`, async (t) => {
    const disk = createDisk(t);
    const store = await disk.open();
    t.strictSame(contentsOf(store), { wasDamaged: false, records: [] });
    t.ok(store.wallTime() > Date.UTC(2020, 0));
    t.equal(store.isNearlyFull, false);
  });

  t.test(`${name}: every field of every kind of record survives a restart`, async (t) => {
    const disk = createDisk(t);
    const model = new Model();
    let store = await disk.open();
    for (const node of NODES) {
      await write(store, model.batch([node, ...OTHERS], model.records.size));
      store = await disk.open();
      t.strictSame(contentsOf(store).records, model.contents);
    }
  });

  t.test(`${name}: records are loaded in the numeric order of their IDs`, async (t) => {
    const disk = createDisk(t);
    const added = [1, 9, 10, 16, 255, 256, 2 ** 32 - 1, 2 ** 32, MAX].map((id, i) => ({ id, record: entry(i) }));
    await write(await disk.open(), { added });
    t.strictSame(contentsOf(await disk.open()).records, added);
  });

  t.test(`${name}: an ID can be used again after its record is removed`, async (t) => {
    const disk = createDisk(t);
    const store = await disk.open();
    await write(store, { added: [{ id: 1, record: entry(1) }] });
    await write(store, { removed: [1] });
    await write(await disk.open(), { added: [{ id: 1, record: entry(2) }] });
    t.strictSame(contentsOf(await disk.open()).records, [{ id: 1, record: entry(2) }]);
  });

  t.test(`${name}: the callback is asynchronous, even for an empty batch, and may write the next batch`, async (t) => {
    const store = await createDisk(t).open();
    const steps: string[] = [];
    await new Promise<void>((resolve) => {
      store.write({ added: [], removed: [], setAside: [] }, () => {
        steps.push('synced');
        resolve(write(store, new Model().batch([entry(1)])));
      });
      steps.push('returned');
      t.throws(() => store.write(new Model().batch([]), () => undefined), { name: 'InvariantError' });
    });
    t.strictSame(steps, ['returned', 'synced']);
  });

  t.test(`${name}: a payload can be reused as soon as write returns`, async (t) => {
    const disk = createDisk(t);
    const data = new Uint8Array([1, 2, 3]);
    const written = write(await disk.open(), { added: [{ id: 1, record: entry(1, data) }] });
    data.fill(0);
    await written;
    t.strictSame(contentsOf(await disk.open()).records, [{ id: 1, record: entry(1, new Uint8Array([1, 2, 3])) }]);
  });

  t.test(`${name}: random batches and restarts leave exactly the records that were not removed`, async (t) => {
    const disk = createDisk(t);
    const model = new Model();
    let store = await disk.open();
    const step = fc.record({ payloads: fc.array(fc.uint8Array()), removals: fc.nat(8), restart: fc.nat(9) });
    for (const { payloads, removals, restart } of fc.sample(step, 60)) {
      const records = payloads.map((data, i) => entry(i, data));
      await write(store, model.batch(records, removals));
      if (restart > 0) continue;
      store = await disk.open();
      t.strictSame(contentsOf(store).records, model.contents);
    }
    t.strictSame(contentsOf(await disk.open()).records, model.contents);
  });

  t.test(`${name}: messages that are set aside are saved before the callback and are not loaded`, async (t) => {
    const disk = createDisk(t);
    const model = new Model();
    const store = await disk.open();
    await write(store, model.batch([entry(1), entry(2)]));
    await write(store, { ...model.batch([], 2), setAside: [entry(1), entry(2)] });
    t.strictSame(disk.setAsideOffsets(), [1, 2]);
    t.strictSame(contentsOf(await disk.open()).records, []);
  });

  t.test(`${name}: writes succeed on a nearly full disk`, async (t) => {
    const disk = createDisk(t);
    const model = new Model();
    const store = await disk.open({ isNearlyFull: true });
    t.equal(store.isNearlyFull, true);
    await write(store, model.batch([entry(1)]));
    t.strictSame(contentsOf(await disk.open()).records, model.contents);
  });

  t.test(`${name}: damage is reported at each start until a record is written`, async (t) => {
    const disk = createDisk(t);
    const added = [{ id: 1, record: NODES[0] }];
    await write(await disk.open(), { added });
    t.strictSame(contentsOf(await disk.open({ isDamaged: true })), { wasDamaged: true, records: [] });
    const store = await disk.open();
    t.strictSame(contentsOf(store), { wasDamaged: true, records: [] });
    await write(store, { added });
    t.strictSame(contentsOf(await disk.open()), { wasDamaged: false, records: added });
  });
}
