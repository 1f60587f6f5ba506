/** Handlers that never return, and concurrent changes of one deadline. */
import t, { type Test } from 'tap';
import { start, startService } from '../../../scripting/deadlines/harness.js';
import { until } from '../../../support/until.js';

/** Gives the request of a service's handler a timeout that outlasts the test. */
const endless = (handler: string) => handler.replace('.. name', '.. name, { timeout = 300 }');

t.test('Deadlines: retries that never return do not block the retries of other deadlines', async (t) => {
  const service = await startService(t);
  const silent = await startService(t);
  const { set, script } = await start(t, { drainSeconds: 0, lua: { shutdownGraceSeconds: 0 } });
  await set('stuck', endless(silent.handler));
  await until(() => {
    script.advance(200_000);
    return silent.names.length >= 9;
  }, 'eight retries are stuck');
  await set('other', service.handler);
  await until(() => {
    script.advance(20_000);
    service.respond(500);
    return service.names.length >= 2;
  }, 'the other deadline has been retried');
  t.strictSame(service.names.slice(0, 2), ['other', 'other']);
});

t.test('Deadlines: a handler that never returns shortens the drain of the only node', async (t) => {
  const silent = await startService(t);
  const { set, script, listeners, close } = await start(t, { drainSeconds: 0.2, lua: { shutdownGraceSeconds: 0 } });
  await set('stuck', endless(silent.handler));
  script.advance(1000_000);
  await silent.received(1);
  const drains = t.capture(listeners, 'drain', listeners.drain);
  await close();
  t.equal(drains()[0].args[0], 0);
});

/** Starts a node whose map responds asynchronously, as a map on another node does. */
async function startRemote(t: Test) {
  const node = await start(t);
  const { maps } = node.mesh;
  for (const method of ['read', 'write']) {
    const original = maps[method].bind(maps);
    maps[method] = (...args) => original(...args.slice(0, -1), (outcome) => setImmediate(args.at(-1), outcome));
  }
  /** Starts each call in its own callback, in order, and returns whether each was applied. */
  const together = async (calls: string[]) => {
    const functions = calls.map((call) => `function() return deadlines.${call} end`);
    await node.lua(`results, left = {}, ${calls.length}
      for i, call in ipairs { ${functions} } do
        mix.timer.after(0, function() local result = call(); results[i] = result ~= nil and result.applied; left = left - 1 end)
      end`);
    await until(() => node.lua('return left == 0'));
    return node.lua('return results');
  };
  return { ...node, together };
}

t.test('Deadlines: changes with and without options take effect in the order of their calls', async (t) => {
  const { lua, together } = await startRemote(t);
  t.strictSame(await together(['set("a", 1000, 1, { idempotency_key = "1" })', 'cancel("a")']), [true, true]);
  t.equal(await lua('return deadlines.get("a")'), undefined);
  await lua('deadlines.set("a", 1000, 2)');
  await together(['cancel("a")', 'set("a", 1000, 3, { idempotency_key = "3" })']);
  t.has(await lua('return deadlines.get("a")'), { data: 3 });
});

t.test('Deadlines: concurrent calls of set with options do not conflict', async (t) => {
  const { together } = await startRemote(t);
  const calls = Array.from({ length: 110 }, (_, i) => `set("a", 1000, nil, { idempotency_key = "${i}" })`);
  t.strictSame(await together(calls), Array(110).fill(true));
});

t.test('Deadlines: a set that raises an error in a coroutine does not block later changes', async (t) => {
  const { lua } = await start(t);
  t.equal(await lua('return coroutine.resume(coroutine.create(deadlines.set), "a", 1, nil, { unknown = 1 })'), false);
  t.has(await lua('return deadlines.set("a", 1000)'), { applied: true });
});
