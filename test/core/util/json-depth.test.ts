import t from 'tap';
import { depthProblem, MAX_JSON_DEPTH } from '../../../src/core/util/bigint-json.js';

t.test('depthProblem: counts only the brackets outside strings, whatever their escapes', async (t) => {
  const brackets = '['.repeat(MAX_JSON_DEPTH + 1);
  for (const text of ['', '"', '\\', '\\"', '"\\\\']) {
    t.equal(depthProblem(JSON.stringify([text + brackets, text])), null, text);
    t.match(depthProblem(`[${JSON.stringify(text)},${brackets}`), /nested more than/, text);
  }
  t.equal(depthProblem(`"${brackets}`), null);
});
