/** Checks what a repair keeps of a channel after each kind of damage to its records. */
import t from 'tap';
import { cursorsIn } from '../../../src/core/history/consumers/forwarding/cursors.js';
import { Pending } from '../../../src/core/history/consumers/pools/pending.js';
import { decodeRecord, encodeRecord } from '../../../src/core/history/consumers/record.js';
import { decodeState, encodeState, type StreamState } from '../../../src/core/history/streams/state.js';
import { encodeMapHeaders, type MapMark } from '../../../src/core/message/map-headers.js';
import { alignConsumers } from '../../../src/storage/offline/repair/application-state.js';
import { attachmentsKey, chunkKey, headKey } from '../../../src/storage/records/keys.js';
import { holdsText } from '../stores.js';
import { repair, Scenario } from './scenario.js';

t.test('Repair: drops deleted records that have returned, and changes no channel', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('purged', 2, { padding: 20 });
  await scenario.consume('purged', 'deleted');
  await scenario.publish('kept', 2);
  await scenario.purge('purged');
  const before = await scenario.records();
  await scenario.consume('purged', 'deleted', 'deleted');
  await scenario.sweep();
  const now = await scenario.records();
  const deleted = [...before.keys()].filter((key) => !now.has(key)).map((key) => Buffer.from(key, 'hex'));
  await scenario.revert(before, ...deleted);
  const { report, channels, target } = await repair(t, scenario.directory);
  t.match(report, { isComplete: true, droppedRecords: 6, resetChannels: 0, affected: [], findings: [] });
  t.strictSame(channels, scenario.model.contents);
  t.notOk(holdsText(target, 'm1......'));
});

t.test('Repair: keeps the messages on both sides of a lost chunk, and resets only that channel', async (t) => {
  const scenario = await Scenario.start(t);
  for (const channel of ['a', 'a', 'a', 'b']) await scenario.publish(channel, 2);
  await scenario.lose(chunkKey(1, 4));
  const { report, messages, of } = await repair(t, scenario.directory);
  t.match(report.affected, [{ channel: 'a', kept: 4, lost: [{ from: 3, to: 4 }], isReset: true }]);
  t.strictSame(messages('a'), ['m1', 'm2', 'm5', 'm6']);
  t.not(of('a').head.epochHistory[0].epoch, scenario.contents('a')!.head.epochHistory[0].epoch);
  t.strictSame(of('b'), scenario.contents('b'));
});

t.test('Repair: keeps the messages after an older head, but not those that a newer one had purged', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a', 2);
  const before = await scenario.records();
  await scenario.purge('a');
  await scenario.publish('a', 2);
  await scenario.revert(before, headKey('a'));
  const { report, messages } = await repair(t, scenario.directory);
  t.match(report.affected, [{ withheld: [{ from: 1, to: 2 }], isReset: true, problems: ['head_outdated'] }]);
  t.strictSame(messages('a'), ['m3', 'm4']);
  const doubtful = await repair(t, scenario.directory, { keepDoubtful: true });
  t.strictSame(doubtful.messages('a'), ['m1', 'm2', 'm3', 'm4']);
});

t.test('Repair: leaves out a purged chunk that has returned together with the head before the purge', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a');
  const before = await scenario.records();
  await scenario.purge('a');
  await scenario.sweep();
  await scenario.publish('a');
  await scenario.revert(before, headKey('a'), chunkKey(1, 1));
  t.strictSame((await repair(t, scenario.directory)).messages('a'), ['m2']);
});

t.test('Repair: erases a message again if the older version of its chunk has returned', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a', 2, { padding: 20 });
  const before = await scenario.records();
  await scenario.erase('a', 1);
  await scenario.revert(before, chunkKey(1, 2));
  const { of, target } = await repair(t, scenario.directory);
  t.strictSame(of('a').entries, scenario.contents('a')!.entries);
  t.notOk(holdsText(target, 'm1......'));
});

t.test('Repair: moves a consumer that is beyond the log back to its end', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a');
  await scenario.consume('a', 'workers');
  const before = await scenario.records();
  await scenario.publish('a');
  await scenario.consume('a', 'workers');
  await scenario.revert(before, headKey('a'), chunkKey(1, 2));
  const { report, of } = await repair(t, scenario.directory);
  t.match(report.affected, [{ channel: 'a', isReset: true }]);
  t.equal(decodeRecord(of('a').attachments[0][1]).offset, 1);
});

t.test('Repair: removes the lost messages from those that a consumer has pending', async (t) => {
  const pending = new Pending([{ from: 1, to: 5, attempts: 1, leaseEnd: 100 }]);
  const record = { kind: 'pull', offset: 5, epoch: 'abc-50000001', start: 0, resetAt: 0, usedAt: 1, pending } as const;
  const attachments = new Map([['consumer/workers/', encodeRecord(record)]]);
  alignConsumers(attachments, 4, [{ from: 2, to: 2 }]);
  const left = decodeRecord(attachments.get('consumer/workers/')).pending;
  t.strictSame(
    [1, 2, 3, 4, 5].filter((offset) => left.find(offset)),
    [1, 3, 4],
  );
});

t.test('Repair: removes the forwarding cursors that are beyond the log, and keeps the others', async (t) => {
  const scenario = await Scenario.start(t);
  const [waiting, beyond] = [0, 3].map((offset) => ({ to: `target-${offset}`, offset, since: 0 }));
  for (const [channel, cursors] of Object.entries({ some: [waiting, beyond], none: [beyond] })) {
    const value = Buffer.from(JSON.stringify(cursors));
    await scenario.append(channel, [{}], [{ kind: 'attach', name: 'forward', value }]);
    await scenario.publish(channel);
  }
  await scenario.lose(chunkKey(1, 2), chunkKey(2, 2));
  const { of } = await repair(t, scenario.directory);
  t.strictSame([cursorsIn(new Map(of('some').attachments)), of('none').attachments], [[waiting], []]);
});

t.test('Repair: starts a map at its last snapshot, and reports a lost change only after that snapshot', async (t) => {
  const scenario = await Scenario.start(t);
  const marks: MapMark[] = [
    ['snapshot', 0, 1, 0],
    ['set', 'a'],
    ['snapshot', 0, 1, 1],
    ['set', 'b'],
  ];
  for (const channel of ['early', 'late'])
    for (const mark of marks) await scenario.append(channel, [{ headers: encodeMapHeaders(mark) }]);
  await scenario.lose(chunkKey(1, 2), chunkKey(2, 4));
  const { report, of } = await repair(t, scenario.directory);
  t.match(report.affected, [
    { channel: 'early', problems: [] },
    { channel: 'late', problems: ['map_outdated'] },
  ]);
  t.equal(of('early').head.firstOffset, 3);
});

t.test('Repair: updates the older state of a stream, and removes a stream with a gap', async (t) => {
  const scenario = await Scenario.start(t);
  const append = (channel: string, tail: number): Promise<void> => {
    const value = encodeState({ start: 1, tail, bytes: 0, closed: false, producers: [] } as unknown as StreamState);
    const written = tail === 1 ? { headers: 'create' } : { data: Buffer.from(`${channel} part ${tail}`) };
    return scenario.append(channel, [written], [{ kind: 'attach', name: 'state', value }]);
  };
  for (const tail of [1, 2]) for (const channel of ['stream old', 'stream gap']) await append(channel, tail);
  const before = await scenario.records();
  for (const channel of ['stream old', 'stream gap']) await append(channel, 3);
  const records = new Map(before);
  records.delete(chunkKey(2, 2).toString('hex'));
  await scenario.revert(records, attachmentsKey('stream old'), chunkKey(2, 2));
  const { report, of, target } = await repair(t, scenario.directory);
  t.match(report.affected, [
    { channel: 'stream gap', problems: ['stream_removed'], isReset: true },
    { channel: 'stream old', problems: ['state_outdated'], isReset: false },
  ]);
  t.equal(decodeState(new Map(of('stream old').attachments))!.tail, 3);
  t.match(of('stream gap'), { entries: [], attachments: [] });
  t.ok(holdsText(`${target}/set-aside`, '"text":"stream gap part 3"'));
});

t.test('Repair: the size of a stream omits the data of an earlier stream with its name', async (t) => {
  const scenario = await Scenario.start(t);
  const data = Buffer.from('data');
  for (const [channel, earlier] of Object.entries({
    'stream new': [],
    'stream again': [{ headers: 'create' }, { data }],
  })) {
    const start = earlier.length + 1;
    const value = encodeState({ start, tail: start, bytes: 0, closed: false, producers: [] } as unknown as StreamState);
    await scenario.append(
      channel,
      [...earlier, { headers: 'create' }, { data }],
      [{ kind: 'attach', name: 'state', value }],
    );
  }
  await scenario.store.close();
  const { of } = await repair(t, scenario.directory);
  const bytesOf = (channel: string): number => decodeState(new Map(of(channel).attachments))!.bytes;
  t.ok(bytesOf('stream new') > 0);
  t.equal(bytesOf('stream again'), bytesOf('stream new'));
});
