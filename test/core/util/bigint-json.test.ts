import t from 'tap';
import { withLongIntegersAsText } from '../../../src/core/util/bigint-json.js';

t.test('withLongIntegersAsText: quotes long integers but leaves strings of any length unchanged', async (t) => {
  const long = 'x'.repeat(20_000_000);
  const text = `{"c":12345678901234567891,"d":"\\\\\\" -12345678901234567891","l":[-9007199254740993,1.5],"x":"${long}"}`;
  const result = withLongIntegersAsText(text);
  t.ok(
    result.startsWith('{"c":"12345678901234567891","d":"\\\\\\" -12345678901234567891","l":["-9007199254740993",1.5],'),
  );
  t.equal(result.length, text.length + 4);
});
