import t from 'tap';
import { ChannelStats } from '../../../src/core/routing/channel-stats.js';
import { testClock } from '../test-clock.js';

t.test('channels are counted only while somebody looks, and the busiest are told', async (t) => {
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
  t.same(traffic.look(), [], 'nothing was counted before the first look');
  load();
  run(2000);
  const [first, second, third, ...others] = traffic.look();
  t.same(first, { channel: 'wide', publishes: 1, deliveries: 500 });
  t.same(second, { channel: 'busy', publishes: 20, deliveries: 20 });
  t.match([third.channel, others.length], ['quiet', 197], 'not the one that came after 20,000 others');
  run(2000);
  t.same(traffic.look(), [], 'a quiet window has no channels');
  load();
  run(10_000);
  t.same(traffic.look(), [], 'it had ended: nobody had looked for five windows');
});
