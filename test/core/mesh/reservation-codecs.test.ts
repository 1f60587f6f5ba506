import t from 'tap';
import { CLAIM_RESULTS, pooledJsonCodec } from '../../../src/core/idempotency/reservation-codecs.js';
import { jsonCodec, TEXT } from '../../../src/core/peers/request.js';

t.test('pooledJsonCodec: bodies of any size are complete, and later ones do not overwrite them', async (t) => {
  const codec = pooledJsonCodec();
  const lengths = [0, 1, 300, 300, 300, 679, 680, 681, 683, 3000, 5];
  const values = ['a', 'é', '€', '😀', '\ud800'].flatMap((unit) => lengths.map((length) => unit.repeat(length)));
  const bodies = values.map(codec.encode);
  t.strictSame(
    bodies.map(TEXT.decode),
    values.map((value) => JSON.stringify(value)),
  );
  t.strictSame(bodies.map(codec.decode), values);
  t.equal(bodies[0].buffer, bodies[1].buffer);
});

t.test('CLAIM_RESULTS: agrees with the JSON codec of earlier releases', async (t) => {
  const json = jsonCodec();
  for (const results of [[], ['granted'], ['busy'], ['granted', 'busy'], [{ position: null }]]) {
    t.strictSame(CLAIM_RESULTS.encode(results), json.encode(results));
    t.strictSame(CLAIM_RESULTS.decode(json.encode(results)), results);
  }
  for (const text of ['', '["granted"', '["granted"}', '["granted"]]'])
    t.equal(CLAIM_RESULTS.decode(TEXT.encode(text)), undefined, text);
});
