/** Drives every listener of one process with large, repeated and abandoned requests. The process has a heap of 160 MB. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import t, { type Test } from 'tap';
import { SeededRandom } from '../../../src/sim/world/random.js';
import type { Addresses } from '../../processes/process.js';
import { temporaryDirectory } from '../../support/directories.js';
import { IS_FALLBACK, NEEDS_UWS } from '../../support/engine.js';
import { heapFlags, LONG_TIMEOUTS, MAIN, NODE } from '../../support/program.js';
import fc from '../../support/property.js';
import { until } from '../../support/until.js';
import { LOADS, Target } from './loads.js';
import { MAP_RULES } from './map-loads.js';

/** The callbacks of the second Centrifugo listener never return, as if a proxy's backend were stalled. */
const STALLED = `
function on_connect(id, request)
  if request.name == "stalled" then mix.http.request("GET", request.version, { timeout = 600 }) end
end
function on_call(request)
  mix.http.request("GET", request.method, { timeout = 600 })
end`;

t.setTimeout(1_200_000);
const folder = t.testdir({ 'stalled.lua': STALLED });
const listener = { port: 0, bind: '127.0.0.1' };
const servers = [
  listener,
  { ...listener, protocol: 'socket' },
  { ...listener, protocol: 'centrifuge', options: [{ name: 'delta', value: true }] },
  {
    ...listener,
    protocol: 'pusher',
    compression: !IS_FALLBACK,
    apps: [{ id: '1', key: 'key', secret: 'secret', channelPrefix: '' }],
  },
  { ...listener, protocol: 'centrifuge', entry: `${folder}/stalled.lua` },
  { ...listener, protocol: 'durable-streams', anonymous: true, read: ['*'], write: ['*'] },
];
const history = [{ channels: ['history.*'] }, { channels: ['presence.*'], presence: true }, ...MAP_RULES];
const settings = [
  'streams.defaultTtlSeconds=1d',
  ...['cluster.port', 'api.port', 'api.grpcPort', 'api.redisPort'].map((name) => `${name}=0`),
  `servers=${JSON.stringify(servers)}`,
  `history=${JSON.stringify(history)}`,
  `storage={directory: ${temporaryDirectory(t)}, bootstrap: 1}`,
  'maxBufferedBytes=33554432',
];
const child = fork(MAIN, ['start', ...settings.flatMap((setting) => ['--set', setting])], {
  silent: true,
  execPath: NODE,
  execArgv: heapFlags(160),
  env: { PATH: process.env.PATH, ...LONG_TIMEOUTS },
});
t.teardown(() => child.kill('SIGKILL'));
let output = '';
for (const stream of [child.stdout, child.stderr])
  stream?.on('data', (bytes) => {
    output = (output + bytes).slice(-3000);
  });
const crashed = once(child, 'close').then(() => Promise.reject(new Error(`the node exited:\n${output}`)));
crashed.catch(() => {});
const [{ addresses }] = (await Promise.race([once(child, 'message'), crashed])) as [{ addresses: Addresses }];

const RELEASED = ['connections', 'api_connections', 'subscriptions', 'budget_bytes'];

async function drive(t: Test, name: string): Promise<void> {
  const target = new Target(addresses, new SeededRandom(fc.readConfigureGlobal().seed ?? 1));
  // The connections of a load that hangs would make all later loads fail too.
  t.on('timeout', () => target.abandon());
  try {
    await LOADS[name](target);
  } catch (error) {
    throw new Error(`${error}; the node's last output was:\n${output}`);
  } finally {
    target.abandon();
  }
  await until(async () => (await target.metric(...RELEASED)) === 0, `the node releases the load "${name}"`);
}

// `LOAD=filters` runs only the loads with that word in their name.
const names = Object.keys(LOADS).filter((name) => name.includes(process.env.LOAD ?? ''));
for (const name of (await fc.sample(fc.shuffledSubarray(names, { minLength: names.length }), { numRuns: 1 }))[0]) {
  await t.test(
    `Small heap: the node survives ${name}, and releases the memory`,
    { timeout: 300_000, ...(name.startsWith('compressed') && NEEDS_UWS) },
    (t) => t.resolves(Promise.race([drive(t, name), crashed])),
  );
}
