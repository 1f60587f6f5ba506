/** Checks that a repair brings back no purged message, and hides no loss, if heads have reverted to older versions. */
import t from 'tap';
import { chunkKey, headKey } from '../../../src/storage/records/keys.js';
import { repair, Scenario } from './scenario.js';

/** Adds a channel with trimmed entries, which a repair must not blame for the damage. */
async function addBusyChannel(scenario: Scenario): Promise<void> {
  for (let i = 0; i < 4; i++) await scenario.publish('busy', 2, { size: 6 });
}

/** Returns a function that makes the running store continue with the head that the channel has now. */
async function rememberHead(scenario: Scenario, channel: string) {
  const { store, model } = scenario;
  const key = headKey(channel);
  const [value, state] = [store.database.getSync(key), structuredClone(model.channels.get(channel))];
  return async () => {
    await store.database.put(key, value);
    store.heads.cache.delete(key);
    model.handles.clear();
    model.channels.set(channel, state);
  };
}

for (const removal of ['delete', 'purge'])
  t.test(`Repair: leaves out the head and the chunk that have returned after a ${removal}`, async (t) => {
    const scenario = await Scenario.start(t);
    await scenario.publish('a', 2);
    const before = await scenario.records();
    await scenario[removal]('a');
    await scenario.sweep();
    await addBusyChannel(scenario);
    await scenario.revert(before, headKey('a'), chunkKey(1, 2));
    const { messages, of } = await repair(t, scenario.directory);
    t.strictSame([messages('a'), of('busy')], [[], scenario.contents('busy')]);
  });

for (const size of [1000, 2])
  t.test(`Repair: a second older head, of a channel of size ${size}, does not hide a purge`, async (t) => {
    const scenario = await Scenario.start(t);
    await scenario.publish('a', 3, { size: 2 });
    await scenario.publish('b', 3, { size });
    const before = await scenario.records();
    await scenario.purge('a');
    await scenario.publish('b', 1, { size });
    await scenario.revert(before, headKey('a'), headKey('b'));
    const { report, messages } = await repair(t, scenario.directory);
    t.strictSame(messages('a'), []);
    t.match(report.affected, [
      { channel: 'a', isReset: true },
      { channel: 'b', isReset: true },
    ]);
  });

t.test('Repair: refuses to guess which channel the node has continued from before a purge', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a', 3, { size: 2 });
  const revert = await rememberHead(scenario, 'a');
  await scenario.purge('a');
  await revert();
  await scenario.sweep();
  await scenario.publish('a');
  await addBusyChannel(scenario);
  await scenario.store.close();
  await t.rejects(repair(t, scenario.directory), /more messages than the store has counted.*--keep-doubtful/);
  t.match((await repair(t, scenario.directory, { keepDoubtful: true })).report, { messages: 9, resetChannels: 2 });
});

t.test('Repair: withholds the messages that a purge has missed because the head was outdated', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a');
  const revert = await rememberHead(scenario, 'a');
  for (let i = 0; i < 2; i++) await scenario.publish('a');
  await revert();
  await scenario.purge('a');
  await scenario.store.close();
  const { report, messages } = await repair(t, scenario.directory);
  t.strictSame(messages('a'), []);
  t.match(report.affected, [{ channel: 'a', isReset: true }]);
});

t.test('Repair: withholds a purged log although the node has overwritten the messages after the purge', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a', 3);
  const revert = await rememberHead(scenario, 'a');
  await scenario.purge('a');
  await scenario.publish('a');
  await revert();
  await scenario.publish('a');
  await scenario.store.close();
  t.strictSame((await repair(t, scenario.directory)).messages('a'), []);
  t.strictSame((await repair(t, scenario.directory, { keepDoubtful: true })).messages('a'), ['m1', 'm2', 'm3', 'm5']);
});

for (const count of [1, 2])
  t.test(`Repair: resets a channel in which the node has written ${count} messages over another`, async (t) => {
    const scenario = await Scenario.start(t);
    await scenario.publish('a');
    const revert = await rememberHead(scenario, 'a');
    await scenario.publish('a');
    await revert();
    await scenario.publish('a', count);
    await scenario.store.close();
    const { of } = await repair(t, scenario.directory);
    t.not(of('a').head.epochHistory[0].epoch, scenario.contents('a').head.epochHistory[0].epoch);
  });

t.test('Repair: a channel that is visibly overwritten does not hide another overwritten one', async (t) => {
  const scenario = await Scenario.start(t);
  // Two messages leave the old chunk beside theirs, and one message replaces it.
  const counts = { visible: 2, hidden: 1 };
  for (const [channel, count] of Object.entries(counts)) {
    await scenario.publish(channel);
    const revert = await rememberHead(scenario, channel);
    await scenario.publish(channel);
    await revert();
    await scenario.publish(channel, count);
  }
  await scenario.store.close();
  const { of } = await repair(t, scenario.directory);
  for (const channel of Object.keys(counts))
    t.not(of(channel).head.epochHistory[0].epoch, scenario.contents(channel).head.epochHistory[0].epoch, channel);
});
