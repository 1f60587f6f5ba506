import t from 'tap';
import { ChannelStats } from '../../../src/core/routing/channel-stats.js';
import { testClock } from '../test-clock.js';

t.test('ChannelStats: counts only while being read and reports the busiest channels', async (t) => {
  const { clock, pass: run } = testClock();
  const traffic = new ChannelStats(clock);
  const load = (): void => {
    for (const [channel, publishes, subscribers] of [
      ['quiet', 1, 1],
      ['wide', 2, 500],
      ['busy', 40, 1],
      ...Array.from({ length: 19_997 }, (_, i) => [`${i}`, 1, 0] as const),
      ['late', 9, 9],
    ] as const) {
      for (let i = 0; i < publishes; i++) {
        traffic.published(channel);
        traffic.delivered(channel, subscribers);
      }
    }
  };
  load();
  t.strictSame(traffic.sample(), [], 'nothing is counted before the first read');
  load();
  run(2000);
  const [first, second, third, ...others] = traffic.sample();
  t.strictSame(first, { channel: 'wide', publishes: 1, deliveries: 500, reads: 0 });
  t.strictSame(second, { channel: 'busy', publishes: 20, deliveries: 20, reads: 0 });
  t.match([third.channel, others.length], ['quiet', 197], 'channels after the first 20,000 are ignored');
  run(2000);
  t.strictSame(traffic.sample(), [], 'an idle window reports no channels');
  load();
  run(10_000);
  t.strictSame(traffic.sample(), [], 'counting stops after five windows without a read');
});
