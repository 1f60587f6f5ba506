/** Upgrades a cluster of release 0.1.0 one node at a time under traffic, and then rolls it back. */
import { once } from 'node:events';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import { Cluster } from '../processes/cluster.js';
import { HistoryWorkload, withHistory } from '../processes/history/workload.js';
import type { NodeProcess } from '../processes/process.js';
import { MAIN } from '../program.js';
import { until } from '../until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

const HISTORY_SIZE = 10_000;
const SETTINGS = [...withHistory(HISTORY_SIZE), 'history.1.channels=room.*', 'history.1.presence=true'];
/** Several channels, so that the ring assigns some of them to each node. */
const ROOMS = Array.from({ length: 6 }, (_, i) => `room.${i}`);

async function call<Result>(node: NodeProcess, path: string, body?: object): Promise<Result | undefined> {
  const post = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`http://${node.addresses.api}${path}`, post);
  return ((await response.json()) as { r?: Result }).r;
}

/** Connects a client to the presence channels and to a channel without history. */
async function connect(t: Test, node: NodeProcess): Promise<string[]> {
  const socket = new WebSocket(`ws://${node.addresses.clients[0]}/`).on('error', () => {});
  t.teardown(() => socket.terminate());
  await once(socket, 'open');
  socket.send(JSON.stringify({ op: 'subscribe', channel: [...ROOMS, 'plain'] }));
  t.match(String(await once(socket, 'message')), '"success":true', `a client subscribes on ${node.id}`);
  const received: string[] = [];
  socket.on('message', (data) => received.push(String(data)));
  return received;
}

/** Waits until every node lists exactly the connected clients in every room, and returns their ids. */
async function presentClients(nodes: readonly NodeProcess[]): Promise<string[]> {
  let ids: string[] = [];
  await until(async () => {
    const list = await call<{ connections: { id: string }[] }>(nodes[0], '/v1/connections?channel=plain');
    ids = list?.connections.map(({ id }) => id).sort() ?? [];
    if (ids.length !== nodes.length) return false;
    for (const node of nodes) {
      for (const room of ROOMS) {
        const presence = await call<{ members: { client: string }[] }>(node, `/v1/channels/${room}/presence`);
        if (String(presence?.members.map(({ client }) => client).sort()) !== String(ids)) return false;
      }
    }
    return true;
  }, 'every node lists the connected clients as present');
  return ids;
}

t.test('Upgrade: a rolling upgrade from 0.1.0 and a rollback lose nothing', { skip: baselineMissing }, async (t) => {
  const baseline = buildBaseline();
  const cluster = await Cluster.start(3, SETTINGS, { direct: true, program: baseline });
  t.teardown(() => cluster.stop());
  const { nodes } = cluster;
  const inboxes = new Map<NodeProcess, string[]>();
  for (const node of nodes) inboxes.set(node, await connect(t, node));
  const size = { historySize: HISTORY_SIZE, channels: 6, subscribers: 12, writers: 2, perSecond: 50 };
  const workload = await HistoryWorkload.begin(t, cluster, size);

  for (const program of [MAIN, baseline]) {
    for (const node of nodes) {
      const step = `${node.id} ${program === MAIN ? 'upgraded' : 'rolled back'}`;
      t.equal(await node.end('SIGTERM'), 0, `${step}: the previous process exits cleanly`);
      node.program = program;
      await node.start();
      await cluster.agrees();
      inboxes.set(node, await connect(t, node));
      const clients = await presentClients(nodes);

      const expected: string[] = [];
      for (const from of nodes) {
        const [published, sent] = [`published on ${from.id}`, `sent from ${from.id}`];
        await call(from, '/v1/mesh/publish', { c: 'plain', d: published });
        for (const client of clients) await call(from, '/v1/mesh/send', { c: client, d: sent });
        expected.push(published, sent);
      }
      for (const [{ id }, inbox] of inboxes) {
        await until(() => inbox.length >= expected.length, `${step}: the client on ${id} receives every message`);
        t.strictSame(inbox.splice(0).sort(), expected.sort(), `${step}: the client on ${id} receives each one once`);
      }
      const goal = workload.model.accepted + 12;
      await until(() => workload.model.accepted >= goal, `${step}: channels with history accept messages`);
    }
  }

  await workload.verify(t);
  t.ok(workload.recovered > 0, 'subscribers reconnected and recovered');
  t.strictSame(workload.unrecovered, [], 'no recovery failed');
  const logs = nodes.flatMap(({ lines }) => lines);
  t.strictSame(
    logs.filter((line) => /what no node sends|malformed|peer_denied|"level":"(error|fatal)"/.test(line)),
    [],
    'no node refused a peer or a frame, or logged an error',
  );
});
