import t from 'tap';
import { DropLogLimiter } from '../../../src/node/admin/drop-log-limiter.js';

t.test('DropLogLimiter: logs ten sources of each flood once, and summarizes the rest once a minute', async (t) => {
  let [now, drops] = [0, 0];
  const limiter = new DropLogLimiter(() => now);
  const summaries: number[] = [];
  const drop = (sources: string): string => {
    const logged = [...sources].filter((source) => limiter.shouldLog('unfinished', source));
    drops += sources.length;
    limiter.logSummaries(new Map([['unfinished', drops]]), { warn: (_text, { count }) => summaries.push(count) });
    return logged.join('');
  };
  for (const flood of [1, 2]) {
    t.strictSame([drop('aabcdefghijk'), drop('xyz')], ['abcdefghij', ''], `flood ${flood}`);
    t.strictSame(summaries, [2]);
    now += 60_000;
    drop('');
    t.strictSame(summaries.splice(0), [2, 3]);
    now += 3_600_000;
  }
});
