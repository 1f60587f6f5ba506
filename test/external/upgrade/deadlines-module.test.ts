/** An application keeps its own copy of the deadlines.lua of the previous release. */
import t from 'tap';
import { startRemote } from '../../scripting/deadlines/harness.js';
import { baselineFile, baselineMissing } from './baseline.js';

t.test('Upgrade: the released deadlines.lua keeps changes in order', { skip: baselineMissing }, async (t) => {
  const source = baselineFile('lua/deadlines.lua');
  const { lua, together } = await startRemote(t);
  await lua(`deadlines = assert(load([==[${source}]==]))()("board", function() end)`);

  t.strictSame(await together(['set("a", 1000, 1, { idempotency_key = "a" })', 'cancel("a")']), [true, true]);
  t.equal(await lua('return deadlines.get("a")'), undefined);

  t.equal(await lua('return pcall(deadlines.set, "a", 1, nil, { unknown = 1 })'), false);
  const moves = Array.from({ length: 110 }, (_, i) => `set("a", 1000, ${i}, { idempotency_key = "${i}" })`);
  t.strictSame(await together(moves), Array(110).fill(true));
  t.has(await lua('return deadlines.get("a")'), { data: 109 });
});
