import t from 'tap';
import { decodeRequest, decodeResponse, encodeRequest, encodeResponse } from '../../../src/node/witness/messages.js';
import { loadSettings } from '../cluster.js';

const [OLD, NEW, NONE] = ['old', 'new', ''].map((text) => Buffer.from(text));
const REQUEST = { nodeId: 'nœud.1', boot: 7, nonce: 'one' };

t.test('Witness header: is valid if the nodes share one secret, as they do during a rotation', async (t) => {
  const passed = (sender, receiver) => decodeRequest(receiver, encodeRequest(sender, REQUEST));
  t.strictSame(passed([NEW, OLD], [OLD]), REQUEST);
  t.strictSame(passed([OLD], [NEW, OLD]), REQUEST);
  t.equal(passed([OLD], [NEW]), null);
  t.equal(passed([NONE], [NONE]), null);
});

t.test('Witness header: a cached, echoed or malformed response is invalid', async (t) => {
  const header = encodeResponse([NEW], 'one', { kind: 'member', nodeId: 'b' });
  t.strictSame(decodeResponse([NEW], 'one', header), { kind: 'member', nodeId: 'b' });
  t.equal(decodeResponse([NEW], 'two', header), null);
  const incomplete = encodeResponse([NEW], 'one', { kind: 'excluded' });
  for (const text of ['', '..', header.slice(0, -4), header.slice(4), encodeRequest([NEW], REQUEST), incomplete])
    t.equal(decodeResponse([NEW], 'one', text), null, text);
});

t.test('cluster.witnessUrl: requires a secret and an HTTP URL', async (t) => {
  const load = (cluster) => () => loadSettings('a', { cluster });
  t.throws(load({ witnessUrl: 'http://127.0.0.1/readyz' }), /cluster\.witnessUrl.*requires a secret/s);
  t.throws(load({ witnessUrl: 'ws://127.0.0.1/readyz', secret: 's' }), /cluster\.witnessUrl.*http or https URL/s);
});
