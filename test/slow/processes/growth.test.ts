/** Follows "Growing from one node" in docs/clustering.md under traffic, and then restores a backup. */
import { execFile } from 'node:child_process';
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { WebSocket } from 'ws';
import { type Running, run, status } from '../../cli/running.js';
import { temporaryDirectory } from '../../support/directories.js';
import { claimPorts } from '../../support/ports.js';
import { LONG_TIMEOUTS, MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

const execute = promisify(execFile);
const CHANNELS = Array.from({ length: 12 }, (_, i) => `orders.${i}`);
const root = temporaryDirectory(t);

class Machine {
  readonly directory: string;
  readonly api: string;
  running!: Running;

  constructor(
    readonly id: string,
    readonly ports: Record<'peers' | 'worker' | 'api' | 'clients', number>,
  ) {
    this.directory = join(root, id);
    this.api = `127.0.0.1:${ports.api}`;
  }

  async start(settings: readonly string[], workers = 1): Promise<void> {
    const { id, ports } = this;
    const own = [
      `node={id: ${id}, zone: ${id}}`,
      `cluster={port: ${ports.peers}, workerPort: ${ports.worker}}`,
      `api={port: ${ports.api}, grpcPort: 0, redisPort: 0}`,
      `servers=[{port: ${ports.clients}, bind: 127.0.0.1}]`,
      'drainSeconds=0',
      'history=[{channels: [orders.*], size: 10000, ttlSeconds: 1d, durable: true}, {channels: [state], durable: true, map: {}}]',
      id === 'gateway' ? 'node.role=gateway' : `storage.directory=${this.directory}`,
    ];
    this.running = run(t, [...own, ...settings], {
      args: ['--workers', `${workers}`],
      group: true,
      env: LONG_TIMEOUTS,
    });
    await this.running.line(({ msg }) => (workers === 1 ? msg === 'ready' : msg.includes('worker processes share')));
    await until(async () => (await status(this.api, '/readyz')) === 200, `${id} is ready`);
  }

  stop(signal: NodeJS.Signals): Promise<unknown> {
    this.running.signal(signal);
    return this.running.ended;
  }

  /** Returns null if the call fails. */
  call(method: string, params = {}) {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
    return fetch(`http://${this.api}/v2/${method}`, request)
      .then(async (response) => JSON.parse(await response.text()))
      .then((result) => (result.error ? null : result))
      .catch(() => null);
  }

  storage(...args: string[]) {
    return execute(NODE, [MAIN, 'storage', ...args, '--api', this.api, '--timeout', '60']);
  }
}

/** A backend that retries each publish, and a client that resumes from its last positions. Both use `target`. */
class Traffic {
  /** The payloads of each channel. */
  readonly acknowledged = Object.fromEntries(CHANNELS.map((channel) => [channel, [] as string[]]));
  readonly received = structuredClone(this.acknowledged);
  private readonly positions = new Map<string, string>();
  private socket: WebSocket | undefined;
  private sent = 0;

  constructor(public target: Machine) {}

  /** Publishes during `action`, and to every channel afterward. Resolves when the client has caught up. */
  async during(action: () => Promise<unknown>): Promise<void> {
    let end = Number.POSITIVE_INFINITY;
    const finished = action().finally(() => (end = this.sent + CHANNELS.length));
    await Promise.all([finished, until(() => this.publish().then(() => this.sent >= end), 'the step is complete')]);
    await until(() => {
      this.connect();
      return Object.values(this.received).flat().length >= this.sent;
    }, 'the client has received every message');
  }

  disconnect(): void {
    this.socket?.terminate();
  }

  private async publish(): Promise<void> {
    this.connect();
    const [channel, text] = [CHANNELS[this.sent % CHANNELS.length], `message-${this.sent}`];
    if ((await this.target.call('publish', { channel, data: text, idempotencyKey: text })) === null) return;
    this.acknowledged[channel].push(text);
    this.sent++;
  }

  private connect(): void {
    if (this.socket !== undefined && this.socket.readyState !== WebSocket.CLOSED) return;
    const socket = new WebSocket(`ws://127.0.0.1:${this.target.ports.clients}/`);
    this.socket = socket;
    socket.on('error', () => undefined);
    socket.on('open', () => {
      for (const channel of CHANNELS)
        socket.send(
          JSON.stringify({ op: 'subscribe', channel, positions: true, since: this.positions.get(channel) ?? '0' }),
        );
    });
    socket.on('message', (bytes) => {
      const { op, channel, data, position, success } = JSON.parse(String(bytes));
      if (op === 'message') {
        this.received[channel].push(data);
        this.positions.set(channel, position);
      } else if (!success) socket.terminate();
    });
  }
}

const [gateway, ...machines] = await Promise.all(
  ['gateway', 'a', 'b', 'c'].map(async (id) => {
    const [peers, worker, api, clients] = await claimPorts(4);
    return new Machine(id, { peers, worker, api, clients });
  }),
);
const [a, b, c] = machines;
const CLUSTER = [`cluster.seeds=${machines.map(({ ports }) => `127.0.0.1:${ports.peers}`)}`];
const traffic = new Traffic(a);
t.teardown(() => traffic.disconnect());

const settled = (disks: number): Promise<void> =>
  until(async () => {
    const nodes = (await a.call('storage.status'))?.nodes ?? [];
    return (
      nodes.filter(({ state, storage }) => state === 'settled' && storage.members.length === disks).length === disks
    );
  }, `${disks} nodes are settled`);

/** Runs the commands of the manual. */
function moveData({ directory }: Machine): Promise<unknown> {
  const manual = readFileSync(new URL('../../../docs/clustering.md', import.meta.url), 'utf8');
  const [, commands] = /cd \/var\/lib\/lumesh\n(.*?)```/s.exec(manual)!;
  return execute('sh', ['-ec', commands], { cwd: directory });
}

t.test('Growth: one node becomes three', async (t) => {
  await a.start(['storage.bootstrap=1']);
  await settled(1);
  t.ok(await a.call('map.set', { channel: 'state', key: 'k', data: 'stored' }));
  await traffic.during(async () => undefined);
  await traffic.during(async () => {
    t.equal(await a.stop('SIGTERM'), 0);
    await a.start(CLUSTER);
    await settled(1);
    await Promise.all([b.start(CLUSTER), c.start(CLUSTER)]);
    await settled(3);
  });
  t.strictSame(traffic.received, traffic.acknowledged);
});

t.test('Growth: each machine gets workers, after a shutdown or a crash', async (t) => {
  for (const [i, machine] of machines.entries()) {
    traffic.target = machines[(i + 1) % machines.length];
    await traffic.during(async () => {
      await machine.stop(machine === b ? 'SIGKILL' : 'SIGTERM');
      await moveData(machine);
      await machine.start(CLUSTER, 2);
      await settled(4 + i);
    });
  }
  t.strictSame(traffic.received, traffic.acknowledged);
  t.strictSame(
    (await a.call('nodes.list')).nodes.map(({ address }) => address),
    machines.flatMap(({ ports }) => [`127.0.0.1:${ports.peers}`, `127.0.0.1:${ports.worker}`]),
  );
});

t.test('Growth: a gateway takes over the traffic, and refers storage commands to the nodes with disks', async (t) => {
  await traffic.during(async () => {
    await gateway.start(CLUSTER);
    traffic.target = gateway;
    traffic.disconnect();
  });
  t.strictSame(traffic.received, traffic.acknowledged);
  const refusal = { stderr: `such as a (API at ${a.api})` };
  await t.rejects(gateway.storage('remove', 'd'), refusal);
  await t.rejects(gateway.storage('backup', join(root, 'none')), refusal);
});

t.test('Growth: the backup commands of a single node still restore everything', async (t) => {
  const backedUp = structuredClone(traffic.acknowledged);
  await traffic.during(async () => {
    t.match((await a.storage('backup', `${a.directory}-backup`)).stdout, 'nodes with disks: b, b.2, c, c.2.');
    for (const { id, directory } of [b, c]) await gateway.storage('backup', `${directory}-backup`, '--machine', id);
  });
  await Promise.all([gateway, ...machines].map((machine) => machine.stop('SIGKILL')));
  for (const { directory } of machines) {
    rmSync(directory, { recursive: true });
    renameSync(`${directory}-backup`, directory);
  }
  await Promise.all(machines.map((machine) => machine.start([...CLUSTER, 'storage.coldStartSeconds=600'], 2)));
  await settled(6);
  await gateway.start(CLUSTER);
  for (const [channel, texts] of Object.entries(backedUp)) {
    const { messages } = await gateway.call('history', { channel, since: '0', limit: texts.length });
    t.strictSame(
      messages.map(({ data }) => data),
      texts,
    );
  }
  t.match(await gateway.call('map.get', { channel: 'state' }), { entries: [{ key: 'k', data: 'stored' }] });
});
