import t from 'tap';
import { parseHistoryQuery, validateKey } from '../../../../src/core/history/client/query.js';

t.test('a question takes a position, a number of messages and an order; what is null is left out', async (t) => {
  t.same(parseHistoryQuery({}), { reverse: false });
  t.same(parseHistoryQuery({ since: null, limit: null, reverse: null }), { reverse: false });
  t.same(parseHistoryQuery({ since: 'a-1:5', limit: 0, reverse: true }), {
    since: { epoch: 'a-1', offset: 5 },
    limit: 0,
    reverse: true,
  });
  t.match(parseHistoryQuery({ limit: 10_000 }), { limit: 10_000 });
});

t.test('a question that cannot be answered is told what is wrong with it', async (t) => {
  t.match(parseHistoryQuery({ since: 'x' }), /^since: a position must be .*, not "x"$/);
  for (const limit of [-1, 1.5, 10_001, '5'])
    t.equal(parseHistoryQuery({ limit }), `limit must be a whole number from 0 to 10000, not ${limit}`);
  t.match(parseHistoryQuery({ limit: 'x'.repeat(100) }), /, not x{24}$/);
  t.match(parseHistoryQuery({ limit: { toString: 1 } }), /, not an object$/);
  t.equal(parseHistoryQuery({ reverse: 1 }), 'reverse must be true or false');
});

t.test('an idempotency key has 1 to 255 bytes, or there is none', async (t) => {
  for (const key of [undefined, null, 'k', 'k'.repeat(255)]) t.equal(validateKey(key), null);
  t.equal(validateKey(''), 'key must have 1 to 255 bytes, not 0');
  t.equal(validateKey('é'.repeat(128), 'id'), 'id must have 1 to 255 bytes, not 256');
  t.equal(validateKey('\ud800é'), 'key must not contain half of a surrogate pair');
  t.equal(validateKey(5), 'key must be a string, not number');
});
