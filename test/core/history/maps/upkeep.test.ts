import t from 'tap';
import { Upkeep } from '../../../../src/core/history/maps/upkeep.js';
import { testClock } from '../../test-clock.js';

t.test('Upkeep: visits every map, but waits for at most 100 indexes at a time', async (t) => {
  const { clock, pass } = testClock();
  const waiting: ((map: null) => void)[] = [];
  const visited = new Set<string>();
  const upkeep = new Upkeep({ clock } as never, {} as never, {
    isMemoryLow: () => false,
    open: (channel, done) => {
      visited.add(channel);
      waiting.push(done);
    },
  });
  for (let i = 0; i < 300; i++) upkeep.visitSoon(`m${i}`);
  for (let round = 0; round < 3; round++) {
    pass(1000);
    t.equal(waiting.length, 100);
    for (const done of waiting.splice(0)) done(null);
  }
  t.equal(visited.size, 300);
  upkeep.stop();
});
