/** Continues test/wire/json-input.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { jsonProblem } from '../../../src/wire/json-input.js';
import fc from '../../support/property.js';

function parses(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

t.test('JSON input: validation in pieces agrees with JSON.parse, for valid and for damaged text', async (t) => {
  const token = fc.constantFrom('', ...'[]{},:"\\ 0');
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(2), token), { maxLength: 2 });
  const seen = new Set<boolean>();
  const property = fc.property(fc.json(), edits, fc.nat(8), (json, changes, pieceLength) => {
    let text = `[${json},{"a":${json},"b,":[1,${json}]}]`;
    for (const [at, removed, inserted] of changes)
      text = text.slice(0, at % text.length) + inserted + text.slice((at % text.length) + removed);
    seen.add(parses(text));
    return (jsonProblem(text, pieceLength) === null) === parses(text);
  });
  await fc.assert(property, { numRuns: 3000 });
  t.equal(seen.size, 2);
  for (const text of ['[,1]', '[1,]', '[1,,2]', '{,"a":1}', '{"a":1,2}', '{"a",1}', '1,2', '[1},2]', '[1],[2]'])
    t.type(jsonProblem(text, 0), 'string', text);
});
