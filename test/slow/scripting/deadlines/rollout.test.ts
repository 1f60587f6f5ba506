/** A recurring job that only one of two nodes declares. */
import t, { type Test } from 'tap';
import { build } from '../../../../src/node/build.js';
import { CleanupStack } from '../../../../src/node/lifecycle/cleanup-stack.js';
import { run } from '../../../../src/node/lifecycle/run.js';
import { scripted } from '../../../adapters/centrifuge/servers.js';
import { Client, loadSettings, quietLog } from '../../../node/cluster.js';
import { HISTORY } from '../../../scripting/deadlines/harness.js';
import { until } from '../../../support/until.js';

const INTERVAL_SECONDS = 1_000_000_000;
const SCRIPT = `
runs = 0
jobs = require("deadlines")("deadlines", function() runs = runs + 1; error("unknown job") end)
function on_message(msg) mix.connection():send(mix.json_encode { (assert(load(msg.data))()) }) end`;

async function start(t: Test, id: string, seeds: string[]) {
  const settings = { history: HISTORY, cluster: { seeds }, servers: [scripted(t, SCRIPT, { protocol: 'websocket' })] };
  const options = { log: quietLog() };
  const cleanup = new CleanupStack();
  const components = await build(loadSettings(id, settings), options, cleanup);
  const node = run(components, cleanup, options);
  t.teardown(() => node.close());
  await node.ready;
  const [script] = components.scripts;
  const client = await Client.open(node.addresses.clients[0]);
  const advance = async (seconds: number) => {
    script.advance(seconds * 1000);
    await until(() => script.stats().waiting === 0 && script.stats().timers === 1, 'the handlers have ended');
  };
  return { node, script, advance, lua: async (code: string) => (await client.request(code))[0] };
}

t.test('Deadlines: a late job stays stored for as long as any node declares it', async (t) => {
  const declaring = await start(t, 'node-1', []);
  const other = await start(t, 'node-2', [declaring.node.addresses.peers]);
  await declaring.lua(`jobs.every("job", ${INTERVAL_SECONDS})`);
  await declaring.advance(1);
  await until(() => other.lua('return jobs.get("job")'));

  // Only the other node's time advances, so the declaring node appears too busy to start the job.
  for (const seconds of [INTERVAL_SECONDS, 20, 20, 20, 20]) await other.advance(seconds);
  t.equal(await other.lua('return runs'), 0);
  t.has(await other.lua('return jobs.get("job")'), { attempts: 0 });

  declaring.script.reload();
  await until(async () => {
    await other.advance(20);
    return other.lua('return jobs.get("job") == nil');
  }, 'the job has been removed');
  t.equal(await other.lua('return runs'), 1);
});
