import t from 'tap';
import { loadScript, RUN_ENTRY } from '../harness.js';

t.test('CPU limit: time in which the process is paused does not count', async (t) => {
  const { run, host } = await loadScript(t, RUN_ENTRY, { cpuLimitMs: 10_000 });
  let now = performance.now();
  const clock = t.capture(performance, 'now', () => (now += 20_000));
  const result = run('local n = 0 for i = 1, 10000 do n = n + 1 end return n');
  clock.restore();
  t.equal(result, '10000');
  t.strictSame(host.errors, []);
});
