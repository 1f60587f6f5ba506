/** Admin requests in a simulated cluster that is being upgraded. */
import t from 'tap';
import { CLIENT_ACTIVITY } from '../../../src/core/features.js';
import { featureRequest } from '../../../src/node/admin/feature-request.js';
import { Stage } from '../../sim/stage.js';

t.test('Feature request: is not sent to an older node, which is listed as unconfirmed', async (t) => {
  const stage = new Stage({ nodes: 3, olderNodes: ['n2'] }).ready();
  const [send] = stage.sim.cluster.nodes.map(({ mesh }) =>
    featureRequest(mesh, CLIENT_ACTIVITY, 'echo', (text: string) => ({ text })),
  );
  const results: unknown[] = [];
  stage.sim.time.turn(stage.node(0), () =>
    send('hello', (responses, unconfirmed) => results.push([...responses.values()], unconfirmed)),
  );
  stage.run(100);
  t.strictSame(results, [[{ text: 'hello' }, { text: 'hello' }], ['n2']]);
});
