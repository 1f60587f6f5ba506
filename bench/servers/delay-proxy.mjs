/** Runs the tests' proxy for lib/distance.mjs. The arguments are the round trip in milliseconds, and PORT:TARGET pairs. */
import { importTestHelper } from '../lib/test-helpers.mjs';

const { FaultProxy } = await importTestHelper('processes/fault-proxy');
const [roundTripMs, ...routes] = process.argv.slice(2);
for (const route of routes) {
  const proxy = new FaultProxy(...route.split(':').map(Number));
  proxy.delay(Number(roundTripMs));
  await proxy.open();
}
process.send({});
