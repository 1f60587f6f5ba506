/** The deadlines module on a real node. test/testing/deadline-app covers reloads, crashes and moved deadlines. */
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { checkScripts } from '../../../src/node/checks/check-script.js';
import { loadSettings } from '../../node/cluster.js';
import { HISTORY, start } from './harness.js';

t.test('Deadlines: a handler that returns the results of a failed call is retried and counted', async (t) => {
  const { lua, set, advance, metric, script } = await start(t);
  const failing = {
    publish: 'return mix.mesh.publish("board", "refused by a map")',
    invalid: 'return mix.mesh.publish("a b", "x")',
    nowait: 'return mix.mesh.publish_nowait("board", "refused by a map")',
    nowait_invalid: 'return mix.mesh.publish_nowait("a b", "x")',
    nowait_conflict: 'return mix.mesh.publish_nowait("log", "x", "text", { if_position = "a-b:7" })',
    returned: 'return nil, "down"',
    raised: 'error("down")',
  };
  const succeeding = { counts: 'return mix.mesh.publish("room", "x")', text: 'return "done"', no: 'return false' };
  for (const [name, handler] of Object.entries({ ...failing, ...succeeding })) await set(name, handler);
  await advance(1000);
  for (const name of Object.keys(failing)) t.equal(await lua(`return deadlines.get("${name}").attempts`), 1, name);
  for (const name of Object.keys(succeeding)) t.equal(await lua(`return deadlines.get("${name}")`), undefined, name);
  t.equal(await metric('lua_errors_total{callback="deadline"'), Object.keys(failing).length);
  t.ok(script.about().latest.some(({ error }) => /returned of deadlines failed and will be retried: down/.test(error)));
});

t.test('Deadlines: one that keeps failing is overdue until it succeeds', async (t) => {
  const { lua, set, advance, metric, call } = await start(t);
  await set('order', 'if not is_up then return nil, "down" end');
  await lua('deadlines.set("later", 100000)');
  for (const seconds of [1000, 15]) await advance(seconds);
  t.equal(await metric('lua_deadlines_overdue{'), 0);
  for (const seconds of [30, 60, 120, 160, 160]) await advance(seconds);
  const [{ oldest, ...counts }] = (await call('scripts.list')).scripts[0].deadlines;
  t.strictSame(counts, { map: 'deadlines', total: 2, overdue: 1, problem: null });
  t.equal(oldest.name, 'order');
  t.ok(oldest.overdueSeconds >= 310 && oldest.overdueSeconds < 1000, `${oldest.overdueSeconds} s`);
  t.ok((await metric('lua_deadline_overdue_seconds{')) >= 310);
  await lua('is_up = true');
  for (const seconds of [160, 1]) await advance(seconds);
  t.equal(await metric('lua_deadline_overdue_seconds{'), 0);
  t.equal(await metric('lua_deadlines{'), 1);
});

for (const [failure, code] of Object.entries({
  returned: 'return nil, "down"',
  raised: 'error("down")',
  'CPU limit': 'while true do end',
}))
  t.test(`Deadlines: retries after the idempotency window repeat no write (${failure} error)`, async (t) => {
    const { lua, set, advance, mesh, script } = await start(t, { lua: { cpuLimitMs: 200 } });
    const written: string[] = [];
    mesh.publishObserver = {
      begin({ channel }) {
        if (channel !== 'deadlines') written.push(channel);
        return null;
      },
      refused() {},
    };
    await set(
      'order',
      `mix.mesh.publish("hall", "sold", "text", { idempotency_key = key })
       mix.mesh.publish_nowait("lobby", "sold", "text", { idempotency_key = name })
       assert(mix.map.set("board", "a", "sold", "text", { idempotency_key = key }))
       if not is_up then ${code} end`,
    );
    await advance(1000);
    script.reload();
    await lua('is_up = true');
    await advance(160);
    t.equal(await lua('return deadlines.get("order")'), undefined);
    t.strictSame(written, ['hall', 'lobby', 'board']);
  });

t.test('Deadlines: a poll reads only the values that have changed, and notices removals', async (t) => {
  const { lua, set, advance, mesh, script } = await start(t);
  await lua('for i = 1, 100 do deadlines.set(i, 100000) end');
  await advance(1);
  const read: string[] = [];
  const original = mesh.unlimitedMaps.read.bind(mesh.unlimitedMaps);
  mesh.unlimitedMaps.read = (channel, query, done) =>
    original(channel, query, (outcome) => {
      if (outcome.ok && query.key === undefined) read.push(...outcome.state.entries.map(({ key }) => key));
      done(outcome);
    });
  await set('7', 'ran = name');
  await lua('deadlines.cancel(8)');
  for (const seconds of [1, 1]) await advance(seconds);
  t.strictSame(read, ['7']);
  t.equal(script.deadlines()[0].total, 99);
  await advance(1000);
  t.equal(await lua('return ran'), '7');
  await lua('mix.map.clear("deadlines")');
  await advance(1);
  t.equal(script.deadlines()[0].total, 0);
});

t.test('Deadlines: a map without a rule fails config check, and is a lasting error on a node', async (t) => {
  const { advance, metric, script, lines, server } = await start(t, { history: [] });
  for (const seconds of [1, 1]) await advance(seconds);
  t.ok((await metric('lua_errors_total{callback="deadline"')) >= 2);
  t.equal(lines.filter(({ level }) => level === 'error').length, 1);
  t.match(script.deadlines(), [{ problem: 'deadlines is not a map' }]);

  const check = async (history, seeds: string[] = []) =>
    (await checkScripts(loadSettings('a', { history, cluster: { seeds }, servers: [server] }))).problems;
  t.strictSame(await check(HISTORY), []);
  t.match(await check(undefined), [
    { path: 'servers.0.entry', text: 'the map deadlines, but no history rule matches' },
  ]);
  t.match(await check([{ channels: ['dead*'] }]), [{ text: 'has no map setting' }]);
  t.strictSame(await check(undefined, ['full:6788']), [], 'a node with seeds can take its rules from the cluster');
});

t.test('Scripts: a refused version is a metric and a warning until the files load again', async (t) => {
  const { lua, script, server, metric, call } = await start(t, { lua: { reloadSeconds: 0 } });
  const version = await metric('lua_script_version{');
  await lua('require "rate"');
  t.equal(await metric('lua_script_version{'), version, 'a module that a callback loads does not change the version');
  writeFileSync(server.entry, 'require("deadlines")("other", print) oops()');
  script.reload();
  t.equal(await metric('lua_script_refused{'), 1);
  t.match((await call('nodes.list')).nodes[0].warnings, [/entry\.lua does not load.*cannot be restarted.*oops/]);
  t.match(script.deadlines(), [{ map: 'deadlines' }]);
  writeFileSync(server.entry, 'function on_message() end');
  script.reload();
  t.equal(await metric('lua_script_refused{'), 0);
  t.not(await metric('lua_script_version{'), version);
  t.equal((await call('nodes.list')).nodes[0].warnings, undefined);
  t.strictSame(script.deadlines(), []);
});
