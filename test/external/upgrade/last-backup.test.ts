/** The time of the last backup in a cluster with release 0.15.0, which does not keep it. */
import t from 'tap';
import { call } from '../../../src/cli/remote/api-client.js';
import { gaugeAt, MONDAY } from '../../node/last-backup/nodes.js';
import { DurableCluster, storageOf } from '../../processes/durable-cluster.js';
import { MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test(
  'Upgrade: the time of the last backup outlasts an upgrade and a rollback',
  { skip: baselineMissing },
  async (t) => {
    const older = buildBaseline('0.15.0');
    const cluster = new DurableCluster(t);
    const [first, second, third] = await cluster.add(3);
    const restartAs = async (program: string, node: typeof first) => {
      await node.end('SIGTERM');
      node.program = program;
      await cluster.start([node]);
      await cluster.settled();
    };
    for (const node of [second, third]) node.program = older;
    await cluster.start();
    await cluster.settled();
    const { clusterId } = await storageOf(first);
    t.strictSame(await call(first.addresses, '/v2/storage.backup.record', { time: MONDAY, clusterId }), {
      lastBackupAt: MONDAY,
      unconfirmed: [second.id, third.id],
    });

    await restartAs(older, first);
    t.match(await storageOf(first), { wasDamaged: false }, 'the older release accepts the directory');
    await restartAs(MAIN, first);
    await restartAs(MAIN, second);
    await until(async () => (await gaugeAt(second.addresses.api)) === MONDAY, 'an upgraded node gets the time');
    t.equal(await gaugeAt(first.addresses.api), MONDAY);
  },
);
