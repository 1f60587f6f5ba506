/** Kills a whole zone of real processes under traffic. */
import t from 'tap';
import { Cluster } from '../../processes/cluster.js';
import { HistoryWorkload, withHistory } from '../../processes/history/workload.js';
import type { NodeProcess } from '../../processes/process.js';
import { until } from '../../support/until.js';

const HISTORY_SIZE = 10_000;
const ZONES = ['a', 'a', 'a', 'b', 'b'];
/** The number of channels. Without zones, several of them have all three replicas in zone a. */
const CHANNELS = 30;

async function get<Result>(node: NodeProcess, path: string): Promise<Result> {
  return ((await (await fetch(`http://${node.addresses.api}${path}`)).json()) as { r: Result }).r;
}

t.test('Zones: history survives the loss of a zone under traffic', async (t) => {
  const cluster = await Cluster.start(1, [...withHistory(HISTORY_SIZE), 'node.zone=a'], { direct: true });
  t.teardown(() => cluster.stop());
  for (let i = 2; i <= ZONES.length; i++) await cluster.add(`node-${i}`);
  const { nodes } = cluster;
  for (const [i, node] of nodes.entries()) node.flags = [...node.flags, `node.zone=${ZONES[i]}`];
  await Promise.all(nodes.slice(1).map((node) => node.start()));
  await cluster.agrees();

  const size = { historySize: HISTORY_SIZE, channels: CHANNELS, subscribers: CHANNELS, writers: 2, perSecond: 100 };
  const workload = await HistoryWorkload.begin(t, cluster, size);
  const publishSome = async (): Promise<void> => {
    const goal = workload.model.accepted + 2 * CHANNELS;
    await until(() => workload.model.accepted >= goal, 'channels with history accept messages');
  };
  await publishSome();

  await Promise.all(nodes.slice(0, 3).map((node) => node.end('SIGKILL')));
  await cluster.agrees(nodes.slice(3));
  await publishSome();
  await workload.verify(t);
  t.ok(workload.recovered > 0, 'subscribers reconnected and recovered');
  t.strictSame(
    workload.unrecovered.filter(({ reason }) => reason !== 'unavailable'),
    [],
  );
  for (let i = 1; i <= CHANNELS; i++) {
    const channel = `h${i}`;
    const { messages } = await get<{ messages: unknown[] }>(nodes[3], `/v1/channels/${channel}/history?limit=1000`);
    t.equal(messages.length, workload.model.lastOffsetOf(channel), `${channel} has all its messages`);
  }
});
