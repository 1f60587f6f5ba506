import t from 'tap';
import { sharedBody } from '../../../src/api/http/body-cache.js';
import { Request } from '../../../src/api/http/request.js';
import { isCollected } from '../../support/collected.js';

t.test('HTTP request: does not retain its body while it waits for a response', async (t) => {
  const request = new Request({ method: 'POST', url: '/v2/batch', headers: {} }, null, null);
  function receiveBody() {
    const parts = [];
    request.read((part) => parts.push(part));
    request.pushBody(Buffer.from('{'), false);
    request.pushBody(Buffer.from('}'), true);
    t.equal(parts.join(''), '{}');
    return new WeakRef(parts);
  }
  t.ok(await isCollected(receiveBody()));
  t.notOk(request.finished);
});

t.test('HTTP response: only a large body that repeats is cached', async (t) => {
  for (const letter of ['é', 'è']) {
    const body = letter.repeat(20_000);
    const [first, bytes] = [sharedBody(body), sharedBody(body)];
    t.ok(first !== bytes, 'the first response is not cached');
    t.ok(Buffer.from(body).equals(bytes));
    t.ok(sharedBody(body) === bytes, 'later responses share the bytes');
  }
});
