/** Nodes of the last release neither send nor receive loss reports. */
import t from 'tap';
import { observe, payload, VARIANTS } from '../../conformance/adapters/observers.js';
import { Cluster, SHORT_TIMEOUTS } from '../../processes/cluster.js';
import { call } from '../../processes/durable-cluster.js';
import type { NodeProcess } from '../../processes/process.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test(
  'Upgrade: a partition closes only the clients that missed a message between two upgraded nodes',
  { skip: baselineMissing },
  async (t) => {
    const program = buildBaseline();
    const cluster = await Cluster.start(2, [SHORT_TIMEOUTS]);
    t.teardown(() => cluster.stop());
    const [first, second] = cluster.nodes;
    const older = await cluster.add('node-3');
    older.program = program;
    await older.start();
    await cluster.agrees();
    const publish = (node: NodeProcess, channel: string, number: number): Promise<void> =>
      until(async () => (await call(node.addresses.api, 'publish', { channel, data: payload(number) })).status === 200);
    const [webSocket] = VARIANTS;
    const fromOlder = await observe(t, webSocket, first, 'from-older');
    const onOlder = await observe(t, webSocket, older, 'to-older');
    const upgraded = await observe(t, webSocket, first, 'upgraded');

    for (const other of [second, older]) cluster.cut(first, other);
    await Promise.all([cluster.agrees([first]), cluster.agrees([second, older])]);
    await Promise.all([publish(older, 'from-older', 0), publish(first, 'to-older', 0), publish(second, 'upgraded', 0)]);
    cluster.heal();
    await cluster.agrees();

    t.equal(await upgraded.next(), 'loss');
    await until(() => first.gaps().some(({ peer }) => peer === older.id), 'the upgraded node logs the gap');
    await Promise.all([publish(older, 'from-older', 1), publish(first, 'to-older', 1)]);
    t.strictSame([await fromOlder.next(), await onOlder.next()], [1, 1]);
    t.strictSame(
      cluster.nodes.flatMap((node) => node.logged('"level":"error"')),
      [],
    );
  },
);
