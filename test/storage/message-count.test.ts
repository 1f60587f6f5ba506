/** Checks the number of messages that `verify`, `restore` and `backup` report. */
import t from 'tap';
import { MARKS } from '../../src/core/message/stream-marks.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { Scenario } from './repair/scenario.js';

t.test('Verify: does not count erased messages or the marks of a stream as messages', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('chat', 5);
  for (const offset of [1, 2]) await scenario.erase('chat', offset);
  await scenario.append('stream', [{ headers: MARKS.create }, { data: Buffer.from('a') }, { headers: MARKS.close }]);
  await scenario.store.close();
  const [kept, erasers, appends] = [3, 2, 1];
  t.equal((await verifyStore(scenario.directory)).summary.messages, kept + erasers + appends);
});
