import { setImmediate as nextTick } from 'node:timers/promises';
import t from 'tap';

const { runAll } = await import(new URL('../../runner/pool.mjs', import.meta.url).href);

t.test('Test runner: starts further files only while the CPUs are idle, and up to a limit', async (t) => {
  const running = [];
  const watcher = { reportIdle: null };
  const watchIdle = (onIdle) => {
    watcher.reportIdle = onIdle;
    return () => Object.assign(watcher, { reportIdle: null });
  };
  const run = (name) => new Promise((finish) => running.push({ name, finish }));
  const names = () => running.map(({ name }) => name).join('');
  const finish = (count) => {
    for (const task of running.splice(0, count)) task.finish();
    return nextTick();
  };

  const finished = runAll([...'abcde'], run, { jobs: 2, maxJobs: 4, watchIdle });
  t.equal(names(), 'ab');
  watcher.reportIdle();
  t.equal(names(), 'abc');
  watcher.reportIdle();
  watcher.reportIdle();
  t.equal(names(), 'abcd');
  await finish(2);
  t.equal(names(), 'cd', 'a busy machine returns to the usual number');
  await finish(1);
  t.equal(names(), 'de');
  await finish(2);
  await finished;
  t.equal(watcher.reportIdle, null);
});
