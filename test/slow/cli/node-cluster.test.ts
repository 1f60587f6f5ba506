/** Runs `lumesh start` in a worker of node:cluster, as PM2's cluster mode does. */
import cluster from 'node:cluster';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import t from 'tap';
import { EXIT } from '../../../src/cli/exit.js';
import { balancesSharedPorts } from '../../../src/runtime/platform.js';
import { LONG_TIMEOUTS, RELEASED_MAIN } from '../../support/program.js';

/** PM2 collects the log by replacing this method. The processes of `--workers` inherit the flag, but keep the method. */
const COLLECT_LOG = `data:text/javascript,import cluster from 'node:cluster';
  if (cluster.isWorker) process.stdout.write = (text) => process.send({ text: String(text) });`;

// In fork mode, an application's own workers inherit PM2's variables, and PM2 reads their descriptors.
for (const [mode, workers] of [
  ['cluster_mode', '1'],
  ['cluster_mode', '2'],
  ['fork_mode', '1'],
]) {
  const skip = workers !== '1' && !balancesSharedPorts && 'workers require Linux';
  t.test(`PM2 ${mode}: a failed start with --workers ${workers} keeps its output and code`, { skip }, async (t) => {
    const occupant = createServer().listen(0, '127.0.0.1');
    t.teardown(() => occupant.close());
    await once(occupant, 'listening');
    const settings = [
      'cluster.port=0',
      'api.port=0',
      'api.grpcPort=0',
      'api.redisPort=0',
      `servers=[{bind: 127.0.0.1, port: ${occupant.address().port}}]`,
    ];
    const args = ['start', '--workers', workers, ...settings.flatMap((setting) => ['--set', setting])];
    cluster.setupPrimary({ exec: RELEASED_MAIN, execArgv: ['--import', COLLECT_LOG], args, silent: true });
    const worker = cluster.fork({ ...LONG_TIMEOUTS, NODE_OPTIONS: '', pm_id: '0', exec_mode: mode });
    t.teardown(() => worker.process.kill());
    let log = '';
    worker.on('message', ({ text }) => {
      log += text;
    });
    const [[code], output] = await Promise.all([
      once(worker, 'exit'),
      readText(worker.process.stdout),
      once(worker, 'disconnect'),
    ]);
    t.equal(code, EXIT.busy);
    t.match(mode === 'cluster_mode' ? log : output, /this node has joined the cluster/);
  });
}
