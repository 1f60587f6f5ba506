import t from 'tap';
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
