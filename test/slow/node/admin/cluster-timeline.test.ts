/** The purges and the stopped nodes in a timeline, whichever node is asked. */
import t from 'tap';
import type { Timeline } from '../../../../src/api/methods/traces.js';
import { post, startNode } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';

const settings = { history: [{ channels: ['jobs', 'other'], size: 100 }] };
const core = await startNode('core', settings as never);
t.teardown(() => core.close());
const startGateway = (id: string) =>
  startNode(id, { ...settings, cluster: { seeds: [core.addresses.peers] }, node: { role: 'gateway' } } as never);
const call = async (node: typeof core, method: string, params: object) =>
  JSON.parse(await post(node, `/v2/${method}`, params));

async function past(node: typeof core, channel: string): Promise<Timeline> {
  const { id, past } = await call(node, 'traces.start', { channel, sinceSeconds: 3600 });
  await call(node, 'traces.stop', { id });
  return past;
}

t.test('Timeline: a gateway that started later names a gateway that has stopped', async (t) => {
  await (await startGateway('gone')).close();
  await until(() => core.mesh.cluster.departedMembers().length === 1);
  const late = await startGateway('late');
  t.teardown(() => late.close());
  await until(() => late.mesh.cluster.members().some(({ nodeId, connected }) => nodeId === 'core' && connected));
  for (const node of [core, late])
    t.match(
      (await past(node, 'a')).notes.filter((note) => note.includes('gone')),
      [/^Nodes that stopped or failed, and whose records are missing: gone \([\d.]+ s ago\)\.$/],
    );
});

t.test('Timeline: shows the purge of a channel without consumers, even after many later publishes', async (t) => {
  const gateway = await startGateway('gateway');
  t.teardown(() => gateway.close());
  const publish = () => call(gateway, 'publish', { channel: 'jobs', data: '1' });
  await publish();
  const { id } = await call(gateway, 'traces.start', { channel: 'jobs' });
  for (const channel of ['jobs', 'other']) await call(gateway, 'history.purge', { channel });
  for (let i = 0; i < 20; i++) await publish();
  const purges = ({ events }: Pick<Timeline, 'events'>) => events.filter(({ event }) => event === 'purge');
  const expected = [{ node: 'gateway', channel: 'jobs', text: 'history purged up to offset 1' }];
  t.match(purges(await call(gateway, 'traces.read', { id })), expected);
  for (const node of [core, gateway]) t.match(purges(await past(node, 'jobs')), expected);
});
