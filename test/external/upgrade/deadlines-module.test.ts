/** An application keeps its own copy of the deadlines.lua of release 0.11.0. */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { startRemote } from '../../scripting/deadlines/harness.js';
import { baselineMissing, CHECKOUT, COMMITS } from './baseline.js';

t.test('Upgrade: the deadlines.lua of 0.11.0 keeps changes in order', { skip: baselineMissing }, async (t) => {
  const source = execFileSync('git', ['-C', CHECKOUT, 'show', `${COMMITS['0.11.0']}:lua/deadlines.lua`]);
  const { lua, together } = await startRemote(t);
  await lua(`deadlines = assert(load([==[${source}]==]))()("board", function() end)`);

  t.strictSame(await together(['set("a", 1000, 1, { idempotency_key = "a" })', 'cancel("a")']), [true, true]);
  t.equal(await lua('return deadlines.get("a")'), undefined);

  t.equal(await lua('return pcall(deadlines.set, "a", 1, nil, { unknown = 1 })'), false);
  const moves = Array.from({ length: 110 }, (_, i) => `set("a", 1000, ${i}, { idempotency_key = "${i}" })`);
  t.strictSame(await together(moves), Array(110).fill(true));
  t.has(await lua('return deadlines.get("a")'), { data: 109 });
});
