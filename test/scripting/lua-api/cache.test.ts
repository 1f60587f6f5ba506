/** Tests the `cache` module. */
import t from 'tap';
import { start } from './cache-harness.js';

for (const dialect of ['lua54', 'connmix'] as const)
  t.test(`Cache: evicts the least recently used value in ${dialect}`, async (t) => {
    const { run } = await start(t, { dialect });
    t.equal(run('c.get("a", string.upper), c.get("b", string.upper), c.get("c", string.upper)'), 'A|B|C');
    t.equal(run('c.get("a", error), c.get("d", string.upper)'), 'A|D');
    t.equal(run('c.get("b"), c.get("c"), c.get("a"), c.get("d")'), 'nil|C|A|D');
    run('c.set("d", 1), c.delete("a"), c.set(7, 2)');
    t.equal(run('c.get("a"), c.get("c"), c.get("d"), c.get(7)'), 'nil|C|1|2');
    run('c.clear(), c.set("x", 1), c.set("y", 2), c.set("z", 3)');
    t.equal(run('c.get("c"), c.get("x"), c.get("y"), c.get("z")'), 'nil|1|2|3');
  });

t.test('Cache: a value expires after its lifetime, or when the clock is set back', async (t) => {
  const { run, script } = await start(t);
  run('c.set("a", 1)');
  script.advance(9999);
  t.equal(run('c.get("a")'), '1');
  script.advance(1);
  t.equal(run('c.get("a"), c.get("a", string.upper)'), 'nil|A');
  script.advance(-1);
  t.equal(run('c.get("a")'), 'nil');
});

for (const dialect of ['lua54', 'connmix'] as const)
  t.test(`Cache: a number and its text are the same key in ${dialect}`, async (t) => {
    const { run } = await start(t, { dialect });
    for (const [number, text] of [
      ['42', '42'],
      ['42.0', '42'],
      ['0.1', '0.1'],
      ['9007199254740993', '9007199254740993'],
    ]) {
      run(`c.set(${number}, "admin")`);
      t.equal(run(`c.get("${text}"), c.delete("${text}"), c.get(${number})`), 'admin|nil|nil', number);
    }
    run('c.set(0.1 + 0.2, "sum"), c.set("007", "padded")');
    t.equal(run('c.get(0.3), c.get(7), c.get(0.1 + 0.2), c.get(8, type)'), 'nil|nil|sum|number');
  });

t.test('Cache: a value can have its own lifetime', async (t) => {
  const { run, script } = await start(t);
  run('c.set("short", 1, 0.5), c.set("long", 2, 60), c.get("loaded", string.upper, 0.5)');
  script.advance(499);
  t.equal(run('c.get("short"), c.get("loaded")'), '1|LOADED');
  script.advance(1);
  t.equal(run('c.get("short"), c.get("loaded")'), 'nil|nil');
  script.advance(59_499);
  t.equal(run('c.get("long")'), '2');
  for (const seconds of ['0', '0/0', '"5"', '{}'])
    t.match(
      run(`pcall(c.set, "long", 3, ${seconds})`),
      /bad argument #3 to 'set' \(positive number of seconds expected/,
    );
  t.equal(run('c.get("long"), c.set("long", nil, "down"), c.get("long")'), '2|nil|nil');
});

for (const [results, expected, next] of [
  ['"yes", "extra"', 'yes', 'yes'],
  ['false', 'false', 'false'],
  ['nil, "down", "unavailable"', 'nil|down|unavailable', 'K'],
  ['false, "down"', 'false|down|nil', 'K'],
  ['nil', 'nil|nil|nil', 'K'],
])
  t.test(`Cache: concurrent callers share one load that returns ${results}`, async (t) => {
    const { ask, run, host } = await start(t);
    const callers = [1, 2, 3].map(() => ask(`c.get("k", slowly(${results}))`));
    t.equal(run('loads, c.get("other", string.upper)'), '1|OTHER');
    host.release();
    for (const { answer } of callers) t.equal(await answer(), expected);
    t.equal(run('c.get("k", string.upper)'), next);
  });

t.test('Cache: a failed load ends at once, although its callback continues', async (t) => {
  const { ask, exec, host } = await start(t);
  ask('pcall(c.get, "k", function() pause() error("boom", 0) end), pause()');
  const waiter = ask('c.get("k", error)');
  host.release();
  t.equal(await waiter.answer(), 'nil|boom|nil');
  t.equal(exec('coroutine.resume(coroutine.create(c.get), "k", error) return c.get("k", string.upper)'), 'K');
});

t.test('Cache: a load in an abandoned coroutine ends with its callback', async (t) => {
  const { ask, run, host } = await start(t);
  ask('coroutine.wrap(c.get)("k", coroutine.yield), pause()');
  const waiter = ask('c.get("k", error)');
  host.release();
  t.equal(await waiter.answer(), 'nil|cache: the load function did not return|nil');
  t.equal(run('c.get("k", string.upper)'), 'K');
});

t.test('Cache: a reused thread is watched again', async (t) => {
  const { ask, run, host } = await start(t);
  // The pool returns the thread of the first load for the second.
  run('c.get("a", string.upper)');
  ask('coroutine.wrap(c.get)("k", coroutine.yield), pause()');
  const waiter = ask('c.get("k", error)');
  host.release();
  t.match(await waiter.answer(), 'did not return');
});

t.test('Cache: loads that wait for each other fail instead of hanging', async (t) => {
  const { ask, host } = await start(t);
  const needs = (key: string, other: string) =>
    ask(`c.get("${key}", function() pause() return c.get("${other}", error) end)`);
  const callers = [needs('a', 'b'), needs('b', 'c'), needs('c', 'a')];
  host.release();
  for (const { answer } of callers.slice(0, 2)) t.match(await answer(), /^nil\|.*needs its own key/);
  t.match(host.errors, [/needs its own key/]);
});

t.test('Cache: a load continues after its client has left and the script was reloaded', async (t) => {
  const { ask, run, host, script } = await start(t);
  const { connection } = ask('c.get("k", slowly("old"))');
  const waiter = ask('c.get("k", error)');
  connection.close();
  script.closed(connection, null);
  script.reload();
  t.equal(run('c.get("k", string.upper)'), 'K');
  host.release();
  t.equal(await waiter.answer(), 'old');
  t.equal(run('c.get("k")'), 'K');
});

t.test('Cache: callers stop waiting for a stuck load, and the next call starts a new one', async (t) => {
  const { ask, run, exec, host } = await start(t);
  exec('c = new { max_keys = 1, ttl_seconds = 10, wait_seconds = 0.001 }');
  const stuck = ask('c.get("k", slowly("old"))');
  t.match(await ask('c.get("k", error)').answer(), /^nil\|timeout: .* 1 ms \(wait_seconds\)/);
  t.equal(run('c.get("k", string.upper)'), 'K');
  host.release();
  t.equal(await stuck.answer(), 'old');
  t.equal(run('c.get("k")'), 'K');
});

for (const [change, expected] of [
  ['c.delete("k")', 'nil'],
  ['c.clear()', 'nil'],
  ['c.set("k", "new")', 'new'],
  ['c.delete("k"), c.get("k", string.upper)', 'K'],
])
  t.test(`Cache: a load in progress is not stored after ${change}`, async (t) => {
    const { ask, run, host } = await start(t);
    const callers = [1, 2].map(() => ask('c.get("k", slowly("stale"))'));
    run(change);
    host.release();
    for (const { answer } of callers) t.equal(await answer(), 'stale');
    t.equal(run('c.get("k")'), expected);
  });

t.test('Cache: reports incorrect use', async (t) => {
  const { exec, host } = await start(t);
  for (const [code, error] of Object.entries({
    'new()': 'max_keys must be a positive integer, not nil',
    'new { max_keys = 1.5, ttl_seconds = 1 }': 'max_keys must be a positive integer, not 1.5',
    'new { max_keys = 1 }': 'ttl_seconds must be a positive number, not nil',
    'new { max_keys = 1, ttl_seconds = 1, wait_seconds = 0 }': 'wait_seconds must be a positive number, not 0',
    'new { max_keys = 1, ttl_second = 1 }': 'did you mean "ttl_seconds"?',
    'c:get("k", print)': 'call it with a dot instead of a colon',
    'c.delete()': "bad argument #1 to 'delete' (string or number expected, got nil)",
    'c.set(0 / 0, 1)': 'got NaN',
    'c.get("k", 1)': "bad argument #2 to 'get' (function expected, got number)",
    'local function f(n) return c.get(n + 1, f) end f(0)': 'already has 200 unfinished loads',
  })) {
    exec(code);
    t.match(host.errors.at(-1), error, code);
    t.match(host.errors.at(-1), 'code:1: ', code);
  }
  t.equal(exec('for i = 1, 201 do c.get(i, tostring) end return "done"'), 'done', 'finished loads do not count');
});
