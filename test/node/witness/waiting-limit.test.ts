import t from 'tap';
import { WITNESS_HEADER } from '../../../src/net/witness-header.js';
import { witnessHandler } from '../../../src/node/witness/exchange.js';
import { encodeRequest } from '../../../src/node/witness/messages.js';
import { Stage } from '../../sim/stages/stage.js';

const KEYS = [Buffer.from('secret')];
const MAX_WAITING = 1024;

t.test('Witness: limits the requests that wait for its pings, and accepts more once it has responded', async (t) => {
  const stage = new Stage({ nodes: 2 }).ready();
  const node = stage.node(0);
  const handle = witnessHandler(
    node.mesh.partition,
    () => KEYS,
    () => true,
  );
  const header = encodeRequest(KEYS, { nodeId: 'excluded', boot: 7, nonce: 'one' });
  const countVerdicts = (requests) => {
    const responses = [];
    stage.sim.time.turn(node, () => {
      for (let i = 0; i < requests; i++) handle(header, (headers) => responses.push(headers));
    });
    stage.until('every request has a response', () => responses.length === requests);
    return responses.filter((headers) => WITNESS_HEADER in headers).length;
  };
  t.equal(countVerdicts(MAX_WAITING + 1), MAX_WAITING);
  t.equal(countVerdicts(2), 2);
});
