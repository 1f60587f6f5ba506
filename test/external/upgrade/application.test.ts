/** Upgrades a cluster and rolls it back, while an application uses consumers, maps, erasures and a pool of workers. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { Application, settingsOf } from '../../slow/processes/application.js';
import { claimPorts } from '../../support/ports.js';
import { MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

/** Several channels of each kind, so that both releases lead some. */
const CHATS = ['disk', 'memory'].flatMap((kind) => Array.from({ length: 4 }, (_, i) => `${kind}:${i}`));
const CHAT_RULES = [
  { channels: ['disk:*'], size: 1000, ttlSeconds: '1d', durable: true },
  { channels: ['memory:*'], size: 1000, ttlSeconds: '1d' },
];

/** Returns three nodes with disks, and a gateway with two worker processes. */
async function createNodes(t, cluster: DurableCluster) {
  const folder = t.testdir();
  const nodes = await cluster.add(4);
  for (const node of nodes) {
    const isGateway = node === nodes[3];
    const settings = settingsOf(await claimPorts(5), 'room:lobby');
    node.configFile = join(folder, `${node.id}.yaml`);
    writeFileSync(node.configFile, JSON.stringify({ ...settings, history: [...settings.history, ...CHAT_RULES] }));
    node.flags = node.flags.filter((flag) => /^(node|cluster)\./.test(flag) || (!isGateway && /^storage\./.test(flag)));
    if (isGateway) Object.assign(node, { flags: [...node.flags, 'node.role=gateway'], workers: 2 });
  }
  return nodes;
}

t.test(
  'Upgrade: an application keeps working during an upgrade and a rollback',
  { skip: baselineMissing },
  async (t) => {
    const baseline = buildBaseline();
    const cluster = new DurableCluster(t);
    const nodes = await createNodes(t, cluster);
    const gateway = nodes[3];
    // Killing the supervisor would leave its workers running for a moment.
    t.teardown(() => gateway.end('SIGTERM'));
    for (const node of nodes) node.program = baseline;
    await cluster.start(nodes.slice(0, 3));
    await cluster.start([gateway]);
    await cluster.settled();
    const application = await Application.start(t, nodes);
    const lumesh = new Lumesh({ url: nodes.map(({ addresses }) => `http://${addresses.api}`), timeoutSeconds: 120 });

    const positions = new Map<string, string>();
    /** Replaces the only message of each chat. */
    const edit = (text: string) =>
      Promise.all(
        CHATS.map(async (channel) => {
          const erases = positions.has(channel) ? [positions.get(channel)] : undefined;
          positions.set(channel, (await lumesh.publish(channel, text, { erases })).position);
        }),
      );
    await edit('first');

    for (const program of [MAIN, baseline])
      for (const node of [nodes[0], gateway, nodes[1], nodes[2]]) {
        const step = `${node.id} ${program === MAIN ? 'upgraded' : 'rolled back'}`;
        await application.during(async () => {
          t.equal(await node.end('SIGTERM'), 0);
          await edit(`before ${step}`);
          node.program = program;
          await Promise.all([cluster.start([node]), edit(step)]);
          await until(() => node.isReady());
        });
        await t.test(step, async (t) => {
          await application.check(t, node);
          const pages = await Promise.all(CHATS.map((channel) => lumesh.history(channel)));
          t.strictSame(
            pages.map(({ messages }) => messages.map(({ data }) => data)),
            CHATS.map(() => [step]),
            'the erased messages are gone',
          );
        });
      }
    t.strictSame(
      nodes.flatMap(({ lines }) => lines).filter((line) => /peer_denied|malformed|internal_error/.test(line)),
      [],
    );
  },
);
