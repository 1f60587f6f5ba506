/** The periodic erasure of a node's timeline. */
import t from 'tap';
import { NO_COUNTS } from '../../../src/core/message/outcome.js';
import { summarize } from '../../../src/node/activity/publish-summary.js';
import { LocalTimeline } from '../../../src/node/activity/timeline/local-timeline.js';
import { RETENTION_MS, Records } from '../../../src/node/activity/timeline/records.js';
import type { FoundMessages } from '../../../src/node/activity/timeline/search.js';
import { recordTime } from '../../../src/runtime/record-time.js';

const ERASE_INTERVAL_MS = 600_000;

// Makes the system clock follow `recordTime`, because a search shifts its results by any difference between the two.
t.beforeEach((t) => void t.intercept(Date, 'now', { value: () => Math.floor(recordTime()) }));

t.test('LocalTimeline: erases the expired records every ten minutes', async (t) => {
  const intervals = t.capture(globalThis, 'setInterval', setInterval);
  const records = new Records(0);
  const timeline = new LocalTimeline({}, {}, records);
  t.teardown(() => timeline.close());
  const [tick, stepMs] = intervals()[0].args;
  /** A search runs after an erasure that has begun. */
  const storedTimes = async (): Promise<number[]> => {
    const [target, period] = [
      { user: '', client: '', channel: 'news' },
      { from: 1, to: recordTime() },
    ];
    const found = await new Promise<FoundMessages>((done) =>
      timeline.messages(target, period, { channels: [], hosts: [] }, done),
    );
    return found.subscribed.map(({ at }) => at);
  };
  const recent = Math.floor(recordTime());
  const expired = recent - RETENTION_MS - 1;
  records.addPublish(recent, 'news', summarize(0, 1, NO_COUNTS));
  for (const round of [1, 2]) {
    records.addPublish(expired, 'news', summarize(0, 1, NO_COUNTS));
    t.strictSame((await storedTimes()).sort(), [expired, recent]);
    for (let ms = 0; ms < ERASE_INTERVAL_MS; ms += stepMs) tick();
    t.strictSame(await storedTimes(), [recent], `round ${round}`);
  }
});
