/** Tests the `cache` module with loads that fail or exceed the limits of a script. */
import t from 'tap';
import { start } from '../../../scripting/lua-api/cache-harness.js';

for (const [name, body, error, options] of [
  ['raises an error', 'error("boom")', /code:1: boom/, {}],
  ['exceeds the CPU limit', 'while true do end', /code:1: stopped: ran longer/, { cpuLimitMs: 50 }],
  ['exceeds the memory limit', 'local s = "x" while true do s = s .. s end', /not enough memory/, { memoryLimitMb: 8 }],
  ['asks for its own key', 'local v = c.get("k", error) return v', /code:1: cache: .* needs its own key/, {}],
] as const)
  for (const [place, call] of [
    ['a callback', 'c.get("k", LOAD)'],
    ['a coroutine', 'assert(coroutine.resume(coroutine.create(c.get), "k", LOAD))'],
  ])
    t.test(`Cache: waiting callers get the failure if a load in ${place} ${name}`, async (t) => {
      const { ask, run, host, script } = await start(t, options);
      ask(call.replace('LOAD', `function() pause() ${body} end`));
      const waiter = ask('c.get("k", error)');
      host.release();
      t.match(await waiter.answer(), new RegExp(`^nil\\|.*${error.source}[^\\n]*$`));
      t.match(host.errors, [error]);
      t.equal(run('c.get("k", string.upper)'), 'K');
      t.equal(script.stats().waiting, 0);
    });

t.test('Cache: failed and evicted keys use no memory', async (t) => {
  const { exec, host } = await start(t, { memoryLimitMb: 8, cpuLimitMs: 60_000 });
  for (const load of ['string.len', 'function() end'])
    t.equal(exec(`for i = 1, 400 do c.get(("x"):rep(50000) .. i, ${load}) end return "done"`), 'done');
  t.strictSame(host.errors, []);
});

t.test('Cache: stays consistent if the CPU limit interrupts a change', async (t) => {
  const { exec, run, host } = await start(t, { cpuLimitMs: 1 });
  for (let i = 0; i < 40; i++) {
    exec(`for _ = 1, ${i} do end for n = 1, math.huge do c.set(n % 5, n) c.get((n + 3) % 5) end`);
    run('c.set("a", 1), c.set("b", 2), c.set("c", 3), c.set("d", 4)');
    t.equal(run('c.get("a"), c.get("b"), c.get("c"), c.get("d")'), 'nil|2|3|4');
  }
  t.strictSame(
    host.errors.filter((error) => !error.includes('stopped: ran longer')),
    [],
  );
});
