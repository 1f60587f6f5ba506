/** Kills all processes of one zone at once. zones.soak.ts does the same under traffic. */
import t from 'tap';
import { DEFAULTS } from '../../../src/core/mesh-options.js';
import { Ring } from '../../../src/core/peers/ring.js';
import { Cluster } from '../../processes/cluster.js';
import { withHistory } from '../../processes/history/workload.js';
import type { NodeProcess } from '../../processes/process.js';
import { until } from '../../support/until.js';

async function call<Result>(node: NodeProcess, path: string, body?: object): Promise<Result | undefined> {
  const post = body && { method: 'POST', body: JSON.stringify(body) };
  return ((await (await fetch(`http://${node.addresses.api}${path}`, post)).json()) as { r?: Result }).r;
}

t.test('Zones: history is recoverable after all nodes of one zone are killed', async (t) => {
  const cluster = await Cluster.start(1, [...withHistory(10), 'node.zone=a'], { direct: true });
  t.teardown(() => cluster.stop());
  for (let i = 2; i <= 5; i++) await cluster.add(`node-${i}`);
  const [lost, surviving] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)];
  for (const node of surviving) node.flags = [...node.flags, 'node.zone=b'];
  await Promise.all(cluster.nodes.slice(1).map((node) => node.start()));
  await cluster.agrees();

  const withoutZones = new Ring(
    cluster.nodes.map(({ id }) => id),
    DEFAULTS,
  );
  const exposed = Array.from({ length: 100 }, (_, i) => `h${i}`).filter((channel) =>
    withoutZones.replicas(channel).every((id) => lost.some((node) => node.id === id)),
  );
  t.ok(exposed.length > 0, 'without zones, some channels would have all replicas in zone a');
  const positions = new Map<string, string>();
  for (const c of exposed) {
    const first = await call<{ ep: string; o: number }>(lost[0], '/v1/mesh/publish', { c, d: 'seen' });
    positions.set(c, `${first?.ep}:${first?.o}`);
    await call(lost[0], '/v1/mesh/publish', { c, d: 'missed' });
  }

  await Promise.all(lost.map((node) => node.end('SIGKILL')));
  await cluster.agrees(surviving);
  for (const [channel, position] of positions) {
    let history: unknown;
    await until(async () => {
      history = await call(surviving[0], `/v1/channels/${channel}/history?since=${position}`);
      return Boolean(history);
    }, `${channel} has a leader`);
    t.match(history, { recovered: true, messages: [{ d: 'missed' }] }, channel);
  }
});
