/** Checks repairs of damaged files, of each layout and format of a directory, and the cases that a repair refuses. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { ChannelHandle, HeadSource } from '../../../../src/storage/log/channel-handle.js';
import { ChannelUpdate } from '../../../../src/storage/log/channel-update.js';
import { repairDirectory } from '../../../../src/storage/offline/repair/repair-directory.js';
import { isEmptyStore } from '../../../../src/storage/offline/repair/successor.js';
import { storesIn, verifyStore } from '../../../../src/storage/offline/verify.js';
import { checkBatches } from '../../../../src/storage/records/checks.js';
import { attachmentsKey, chunkKey, epochsKey, headKey, NODE_KEY } from '../../../../src/storage/records/keys.js';
import { RecordBatch } from '../../../../src/storage/records/record-batch.js';
import { compactFaultily, recordsOf } from '../../../storage/repair/faulty-compaction.js';
import { databaseFiles, flipIn, nodeWith, repair, Scenario, tamper } from '../../../storage/repair/scenario.js';
import { entry, holdsText, open, reopen, write } from '../../../storage/stores.js';
import { temporaryDirectory } from '../../../support/directories.js';

function copyOf(t: Test, directory: string): string {
  const copy = temporaryDirectory(t);
  cpSync(directory, copy, { recursive: true });
  return copy;
}

const fixture = (t: Test, name: string): string =>
  copyOf(t, fileURLToPath(new URL(`../../../../test/fixtures/${name}/data`, import.meta.url)));

/** Writes the channels `a` and `b`, with three chunks each, into one table. */
async function twoChannels(t: Test, node = nodeWith(['node-1']), directory?: string): Promise<Scenario> {
  const scenario = await Scenario.start(t, node, directory);
  for (const channel of 'aaabbb') await scenario.publish(channel, 1, { padding: 10 });
  await scenario.compact();
  return scenario;
}

for (const [name, key] of [
  ['an older head', headKey('a')],
  ['a purged chunk', chunkKey(1, 2)],
] as const)
  t.test(`Repair: loses nothing after a faulty compaction of LevelDB has uncovered ${name}`, async (t) => {
    const scenario = await Scenario.start(t);
    for (const channel of 'ab') await scenario.publish(channel, 2);
    await scenario.store.close();
    const directory = copyOf(t, scenario.directory);
    await scenario.open();
    await scenario.purge('a');
    await scenario.sweep();
    await scenario.publish('a');
    await scenario.store.close();
    await compactFaultily(directory, await recordsOf(scenario.directory), key);
    const { report, channels } = await repair(t, directory);
    t.match(report, { isComplete: true, affected: [] });
    t.strictSame(channels, scenario.model.contents);
  });

t.test(
  'Repair: keeps the later messages and resets the channel if the node has appended to an older head',
  async (t) => {
    const scenario = await Scenario.start(t);
    await scenario.publish('a');
    await scenario.store.close();
    const directory = copyOf(t, scenario.directory);
    await scenario.open();
    for (let i = 0; i < 2; i++) await scenario.publish('a');
    await scenario.store.close();
    if (!(await compactFaultily(directory, await recordsOf(scenario.directory), headKey('a')))) return;
    await tamper(directory, async (database) => {
      const batch = new RecordBatch(database, await checkBatches(database, 0));
      const handle = new ChannelHandle('a', new HeadSource(database));
      const update = new ChannelUpdate(batch, handle);
      update.add(2, [entry(2, 'overwrites m2')]);
      update.finish({ ...handle.head!, lastOffset: 2 });
      await batch.write();
    });
    t.match((await verifyStore(directory)).damage, /^the database /);
    const { report, messages } = await repair(t, directory);
    t.match(report.affected, [{ channel: 'a', isReset: true, problems: ['head_outdated'] }]);
    t.match(report.findings.join(), /overwritten or lost without a trace: at least 1/);
    t.strictSame(messages('a'), ['m1', 'overwrites m2', 'm3']);
  },
);

t.test('Repair: a flipped bit in a block costs only the record that contains it', async (t) => {
  const scenario = await twoChannels(t);
  await scenario.store.close();
  flipIn(scenario.directory, 'm2....');
  const { report, of } = await repair(t, scenario.directory);
  t.match(report.affected, [{ channel: 'a', kept: 2, lost: [{ from: 2, to: 2 }] }]);
  t.match(report.findings[0], /^The table \d+.ldb is damaged/);
  t.strictSame(of('b'), scenario.contents('b'));
});

t.test('Repair: loses nothing if only the index of a table, the manifest and the format file are lost', async (t) => {
  const scenario = await twoChannels(t);
  await scenario.store.close();
  const { directory } = scenario;
  for (const path of databaseFiles(directory, /ldb$/)) truncateSync(path, statSync(path).size - 60);
  for (const path of databaseFiles(directory, /MANIFEST|CURRENT/)) rmSync(path);
  writeFileSync(join(directory, 'lumesh.format'), 'altered');
  const { report, channels } = await repair(t, directory);
  t.equal(report.isComplete, true);
  t.strictSame(channels, scenario.model.contents);
});

t.test(
  'Repair: does not return an erased message that a lost table uncovers together with an older head',
  async (t) => {
    const scenario = await twoChannels(t);
    await scenario.erase('a', 1);
    await scenario.restart();
    await scenario.publish('b');
    await scenario.store.close();
    rmSync(databaseFiles(scenario.directory, /ldb$/).at(-1)!);
    const { report, target } = await repair(t, scenario.directory);
    t.match(report.affected[0], { channel: 'a', withheld: [{ from: 1, to: 3 }] });
    t.notOk(holdsText(target, 'm1....'));
  },
);

t.test(
  'Repair: needs --keep-doubtful after the loss of the write-ahead log, and then resets every channel',
  async (t) => {
    const scenario = await twoChannels(t);
    await scenario.purge('a');
    await scenario.store.close();
    for (const path of databaseFiles(scenario.directory, /\d\.log$/)) rmSync(path);
    await t.rejects(repair(t, scenario.directory), /newest writes are missing .* add --keep-doubtful/);
    t.match((await repair(t, scenario.directory, { keepDoubtful: true })).report, { messages: 6, resetChannels: 2 });
  },
);

t.test('Repair: discards a torn last write, as a start does', async (t) => {
  const scenario = await twoChannels(t);
  await scenario.publish('a');
  await scenario.store.close();
  writeFileSync(databaseFiles(scenario.directory, /\d\.log$/)[0], 'torn write', { flag: 'a' });
  t.equal((await repair(t, scenario.directory)).report.isComplete, true);
});

t.test('Repair: reports a channel whose head is lost, and saves its messages only with --keep-doubtful', async (t) => {
  const scenario = await twoChannels(t);
  await scenario.consume('a', 'workers');
  await scenario.lose(headKey('a'));
  const { report, target } = await repair(t, scenario.directory);
  t.match(report.affected, [{ channel: 'a', problems: ['channel_lost'] }]);
  t.match(report.findings.join('\n'), /lost completely: 1.\n.*no known channel.*: 3. Add --keep-doubtful/);
  t.notOk(holdsText(target, 'm1....'));
  t.equal((await repair(t, scenario.directory, { keepDoubtful: true })).report.setAsideMessages, 3);
});

t.test('Repair: gives an older or lost node record a term that no head exceeds', async (t) => {
  for (const isLost of [false, true]) {
    const scenario = await twoChannels(t, nodeWith(['node-1'], 2));
    const before = await scenario.records();
    await write(scenario.store, { node: nodeWith(['node-1'], 5) });
    await scenario.revert(isLost ? new Map() : before, NODE_KEY);
    const { node, channels } = await repair(t, scenario.directory);
    t.equal(node!.rosters!.settled!.number, 5);
    t.strictSame(channels, scenario.model.contents);
  }
});

t.test('Repair: keeps the contents of formats 2 to 4, and refuses format 1', async (t) => {
  for (const name of ['storage-format-2', 'storage-format-3', 'storage-format-4', 'erasure']) {
    const directory = fixture(t, name);
    const { report, channels } = await repair(t, directory);
    t.equal(report.isComplete, true);
    t.strictSame(channels, (await reopen(directory)).channels, name);
  }
  const old = fixture(t, 'storage-format-1');
  await t.rejects(repair(t, old), /it has storage format 1 .* restore a backup/);
  rmSync(join(old, 'lumesh.format'));
  await t.rejects(repair(t, old), /no channel in it is readable in storage formats 2 to 4/);
});

t.test('Repair: gives a channel new epochs if its split epochs are lost', async (t) => {
  const directory = fixture(t, 'storage-format-4');
  const records = await recordsOf(directory);
  const { channels } = await reopen(copyOf(t, directory));
  const expected = channels.find(({ channel }) => records.has(epochsKey(channel).toString('hex')))!;
  await tamper(directory, (database) => database.del(epochsKey(expected.channel)));
  const { report, of } = await repair(t, directory);
  t.match(report.affected, [{ channel: expected.channel, problems: ['epochs_lost'], isReset: true }]);
  t.strictSame(of(expected.channel).entries, expected.entries);
});

t.test('Repair: copies a log that spans several batches and has too many chunks to list', async (t) => {
  const scenario = await Scenario.start(t);
  const adds = Array.from({ length: 20_000 }, (_, i) => {
    const entries = [{ ...entry(i + 1, 'x'.repeat(200)), key: `key-${i}` }];
    return { kind: 'add', from: i + 1, entries } as const;
  });
  await scenario.change('large', adds, { firstOffset: 3000 });
  await scenario.store.close();
  t.match((await repair(t, scenario.directory)).report, { isComplete: true, messages: 17_001 });
  await scenario.open();
  await scenario.lose(chunkKey(1, 5000));
  t.match((await repair(t, scenario.directory)).report.affected, [{ kept: 17_000, lost: [{ from: 5000, to: 5000 }] }]);
});

t.test('Repair: repairs the store of each worker, and needs --replicas-lost if one has lost records', async (t) => {
  const [directory, target] = [temporaryDirectory(t), temporaryDirectory(t)];
  const node = nodeWith(['a', 'a-2']);
  await (await twoChannels(t, node, join(directory, 'worker-1'))).store.close();
  await (await twoChannels(t, node, join(directory, 'worker-2'))).lose(chunkKey(1, 2));
  await t.rejects(
    repairDirectory(directory, target, {}),
    /worker-2: it has lost records, and other nodes .* --replicas-lost/,
  );
  t.strictSame(readdirSync(target), []);
  const reports = await repairDirectory(directory, target, { replicasLost: true });
  t.match(reports, [{ isComplete: true }, { isComplete: false, directory: join(target, 'worker-2') }]);
  const store = await open(join(target, 'worker-2'));
  t.teardown(() => store.close());
  t.equal(store.node!.isRestored, true);
  t.match(store.open('a').head, { term: 4, holes: [{ from: 2, to: 2 }] });
});

t.test('Repair: resets a replica that has lost its consumers, so that an intact replica prevails', async (t) => {
  const scenario = await twoChannels(t, nodeWith(['a', 'b']));
  await scenario.consume('a', 'workers');
  await scenario.lose(attachmentsKey('a'));
  const { report } = await repair(t, scenario.directory, { replicasLost: true });
  t.match(report.affected, [{ channel: 'a', problems: ['state_lost'], isReset: true }]);
});

t.test('Repair: does not raise the first offset of a replica, which other replicas would follow', async (t) => {
  const scenario = await twoChannels(t, nodeWith(['a', 'b']));
  await scenario.lose(chunkKey(1, 1), headKey('b'));
  const { of } = await repair(t, scenario.directory, { replicasLost: true });
  t.match(of('a').head, { firstOffset: 1, holes: [{ from: 1, to: 1 }] });
});

t.test('Repair: refuses a source in use, and a target that is not empty or is inside the source', async (t) => {
  const { directory, store } = await twoChannels(t);
  const target = temporaryDirectory(t);
  await t.rejects(repairDirectory(directory, target, {}), /it is in use by a running node/);
  await store.close();
  await t.rejects(repairDirectory(directory, join(directory, 'new'), {}), /is inside .* use another directory/);
  t.notOk(existsSync(join(directory, 'new')));
  await t.rejects(repairDirectory(join(target, 'missing'), target, {}), /does not exist or holds no lumesh store/);
  writeFileSync(join(target, 'notes.txt'), 'kept');
  await t.rejects(repairDirectory(directory, target, {}), /contains "notes.txt"; use a new or empty directory/);
  t.equal(readFileSync(join(target, 'notes.txt'), 'utf8'), 'kept');
});

t.test(
  'Repair: the target of an interrupted repair is refused by a node, a verification and another repair',
  async (t) => {
    const { directory, store } = await twoChannels(t);
    await store.close();
    const [target, interrupted] = [temporaryDirectory(t), join(temporaryDirectory(t), 'copy')];
    mkdirSync(interrupted);
    const onProgress = ({ step }: { step: string }): void => {
      // Reading a lock file would release this process's lock.
      const filter = (path: string): boolean => !path.endsWith('LOCK');
      if (step === 'verified') cpSync(target, interrupted, { recursive: true, filter });
    };
    await repairDirectory(directory, target, { onProgress });
    await t.rejects(open(interrupted), /contains "unfinished-repair" but no lumesh store/);
    await t.rejects(verifyStore((await storesIn(interrupted))[0]), /contains "unfinished-repair"/);
    await t.rejects(repairDirectory(directory, interrupted, {}), /holds a repair that is running or was interrupted/);
  },
);

t.test('Repair: refuses a symbolic link instead of leaving out the saved messages', async (t) => {
  const { directory, store } = await twoChannels(t);
  await store.close();
  const target = temporaryDirectory(t);
  symlinkSync(temporaryDirectory(t), join(directory, 'set-aside'));
  await t.rejects(repairDirectory(directory, target, {}), /set-aside is a symbolic link/);
  t.strictSame(readdirSync(target), []);
});

t.test("Repair: frees the space of the newer store's working copy before it writes the result", async (t) => {
  const { directory, store } = await twoChannels(t);
  await store.close();
  const scratch = temporaryDirectory(t);
  t.equal(await isEmptyStore(directory, join(scratch, 'db')), false);
  t.strictSame(readdirSync(scratch), []);
});
