import { once } from 'node:events';
import { createServer } from 'node:http';
import t from 'tap';
import { askWitness } from '../../../src/node/witness/exchange.js';

t.test('Witness request: a redirect is reported with its target, but without its query', async (t) => {
  const proxy = createServer((req, res) => res.writeHead(308, { location: `https://127.0.0.1${req.url}` }).end());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => proxy.close());
  const url = `http://127.0.0.1:${proxy.address().port}/readyz?key=private`;
  t.match(await askWitness(url, [Buffer.alloc(32)], { nodeId: 'a', boot: 1 }), {
    kind: 'failed',
    problem: 'a redirect (status 308) to "https://127.0.0.1/readyz"',
  });
});
