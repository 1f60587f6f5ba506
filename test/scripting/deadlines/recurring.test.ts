import { writeFileSync } from 'node:fs';
import t from 'tap';
import { start } from './harness.js';

const DAY = 86_400;

t.test('Deadlines: a recurring deadline follows the declaration of the running version', async (t) => {
  const { lua, advance, script, server } = await start(t, { lua: { reloadSeconds: 0 } });
  const load = (declaration: string) => {
    const source = `runs = 0
      jobs = require("deadlines")("deadlines", function() runs = runs + 1 end)
      ${declaration}
      function on_message(msg) mix.connection():send(mix.json_encode { (assert(load(msg.data))()) }) end`;
    writeFileSync(server.entry, source);
    script.reload();
  };
  const state = () => lua('local job = jobs.get("job") return { runs, job and job.at // 1000 or false }');
  // Start an hour after a multiple of both intervals, so that the real time cannot reach the next one.
  const origin = Math.ceil(Date.now() / 1000 / (10 * DAY)) * 10 * DAY;
  await advance(origin + 3600 - Date.now() / 1000);

  load(`jobs.every("job", ${10 * DAY})`);
  await advance(1);
  t.strictSame(await state(), [0, origin + 10 * DAY]);
  load(`jobs.every("job", ${DAY})`);
  await advance(1);
  t.strictSame(await state(), [0, origin + DAY], 'a shorter interval applies immediately');
  await advance(3 * DAY);
  t.strictSame(await state(), [1, origin + 4 * DAY], 'missed intervals cause one run');
  await lua('jobs.cancel("job")');
  await advance(1);
  t.strictSame(await state(), [1, origin + 4 * DAY], 'a canceled job is stored again');
  load('');
  await advance(DAY);
  t.strictSame(await state(), [0, origin + 4 * DAY], 'the node leaves the job to the nodes that may still declare it');
  await advance(20);
  t.strictSame(await state(), [1, false], 'a job that is no longer declared runs a last time');
  load('jobs.set("job", 60)');
  t.match(script.about().refused, 'to declare a recurring job, call every(name, seconds)');
});

for (const [origin, before] of Object.entries({ 'this release': '', 'release 0.11.0': 'deadlines.set("job", 3600)' }))
  t.test(`Deadlines: a removed job that ${origin} stored is not retried if its code is gone`, async (t) => {
    const { lua, set, advance, script, lines } = await start(t);
    await lua(`${before} deadlines.every("job", 3600)`);
    await set('other', 'error("down")');
    await advance(1);
    await advance(3600);
    t.ok((await lua('return deadlines.get("job").attempts')) > 0, 'a declared job is kept after a failure');
    script.reload();
    for (const seconds of [160, 20]) await advance(seconds);
    t.equal(await lua('return deadlines.get("job")'), undefined);
    t.ok(await lua('return deadlines.get("other")'));
    t.match(JSON.stringify(lines), 'the deadline job of deadlines is not retried');
  });
