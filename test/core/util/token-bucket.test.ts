import t from 'tap';
import { TokenBucket } from '../../../src/core/util/token-bucket.js';

t.test('TokenBucket: allows a burst, then its rate, and reports the wait time', async (t) => {
  const bucket = new TokenBucket(10, 3, 0);
  t.ok(bucket.isFull(0));
  t.strictSame(
    [0, 0, 0, 0].map((now) => bucket.take(now)),
    [0, 0, 0, 0.1],
  );
  t.equal(bucket.take(50), 0.05);
  t.equal(bucket.take(150), 0);
  t.ok(bucket.take(160) > 0);
  t.notOk(bucket.isFull(390));
  t.ok(bucket.isFull(500));
  t.strictSame(
    [9000, 9000, 9000, 9000].map((now) => bucket.take(now)),
    [0, 0, 0, 0.1],
  );
});
