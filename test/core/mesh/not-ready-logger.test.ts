import t from 'tap';
import { NotReadyLogger } from '../../../src/core/mesh/not-ready-logger.js';
import type { Log } from '../../../src/core/ports.js';

t.test('NotReadyLogger: logs at growing intervals, and warns from the third line on', async (t) => {
  let now = 5000;
  const logged: number[] = [];
  const early: number[] = [];
  const log = { info: () => void early.push(now - 5000), warn: () => void logged.push(now - 5000) } as unknown as Log;
  const reminder = new NotReadyLogger({ now: () => now }, log, () => ['why']);
  for (; now < 305_000; now += 250) reminder.tick();
  t.strictSame(early, [2000, 4000]);
  t.strictSame(logged, [8000, 16_000, 32_000, 64_000, 124_000, 184_000, 244_000]);
});

t.test('NotReadyLogger: logs nothing if there are no reasons', async (t) => {
  let now = 0;
  const logged: object[] = [];
  const log = { info: (_: string, about: object) => void logged.push(about) } as unknown as Log;
  const missing: string[] = [];
  const reminder = new NotReadyLogger({ now: () => now }, log, () => missing);
  now = 2000;
  reminder.tick();
  t.strictSame(logged, []);
  missing.push('a seed does not answer');
  reminder.tick();
  t.strictSame(logged, [{ reasons: ['a seed does not answer'] }]);
});
