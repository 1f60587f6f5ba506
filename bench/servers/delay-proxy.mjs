/** Runs the tests' proxy for lib/distance.mjs. The arguments are the round trip in milliseconds, and PORT:TARGET pairs. */
import { readFileSync } from 'node:fs';
import { transform } from 'esbuild';

const source = readFileSync(new URL('../../test/processes/fault-proxy.ts', import.meta.url));
const { code } = await transform(source, { loader: 'ts' });
const { FaultProxy } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
const [roundTripMs, ...routes] = process.argv.slice(2);
for (const route of routes) {
  const proxy = new FaultProxy(...route.split(':').map(Number));
  proxy.delay(Number(roundTripMs));
  await proxy.open();
}
process.send({});
