/** A mesh of real processes on one machine, and the network between them, which a test breaks for all, for one or for a pair. */
import { claimPorts } from '../ports.js';
import { MAIN } from '../program.js';
import { until } from '../until.js';
import { Breaker } from './breaker.js';
import { processOf } from './connections.js';
import { NodeProcess } from './process.js';

/** Silent members are gone within three seconds; on a busy machine some that live are, too. */
export const IMPATIENT = 'cluster.profile=local';

export class Cluster {
  readonly nodes: NodeProcess[] = [];

  private constructor(
    private readonly settings: readonly string[],
    private readonly direct: boolean,
  ) {}

  /**
   * Ready processes that know each other, node-1 … node-n, each behind a breaker. `settings` hold for all. Who is killed is gone at
   * once in any profile; a test that waits until others are, who stand still or are cut off, sets the impatient one, `IMPATIENT`. With `direct`
   * nodes dial each other past the breakers: what they say does not wait for a test that has much to do itself.
   */
  static async start(
    count: number,
    settings: readonly string[] = [],
    { direct = false, program = MAIN } = {},
  ): Promise<Cluster> {
    const cluster = new Cluster(settings, direct);
    try {
      for (let i = 1; i <= count; i++) await cluster.add(`node-${i}`);
      for (const node of cluster.nodes) node.program = program;
      const [first, ...rest] = cluster.nodes;
      await first.start([]);
      await Promise.all(rest.map((node) => node.start([first.breaker.address])));
      await cluster.agrees();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** One more process, which is still to be started. */
  async add(id: string): Promise<NodeProcess> {
    const [front, peers, api, grpc, redis, clients] = await claimPorts(6);
    const breaker = new Breaker(front, peers, (port) => this.dialer(port, front), this.direct);
    const flags = [
      `node.id=${id}`,
      `cluster.port=${peers}`,
      `cluster.advertise=${breaker.address}`,
      `api.port=${api}`,
      `api.grpcPort=${grpc}`,
      `api.redisPort=${redis}`,
      `servers=[{port: ${clients}, bind: 127.0.0.1}]`,
      'drainSeconds=1',
      ...this.settings,
    ];
    const others = () => this.nodes.filter((other) => other !== node).map((other) => other.breaker.address);
    const node: NodeProcess = new NodeProcess(id, flags, others, breaker);
    this.nodes.push(node);
    return node;
  }

  /** Waits until each of these nodes (all, unless told otherwise) has exactly these members in its view. */
  async agrees(nodes: readonly NodeProcess[] = this.nodes): Promise<void> {
    const expected = nodes.map(({ id }) => id).sort();
    const sees = async (node: NodeProcess) => String(await node.members()) === String(expected);
    await Promise.all(nodes.map((node) => until(() => sees(node), `${node.id} sees ${expected}`)));
  }

  /** Ends the connections between two nodes, whoever dialed, and lets neither dial the other any more. */
  cut(one: NodeProcess, other: NodeProcess): void {
    one.breaker.cut(other.id);
    other.breaker.cut(one.id);
  }

  /** Nothing that one node sends reaches the other any more, whoever dialed; the way back stays open. */
  block(from: NodeProcess, to: NodeProcess): void {
    to.breaker.block('in', from.id);
    from.breaker.block('out', to.id);
  }

  /** All ways between all nodes are open again. */
  heal(): void {
    for (const { breaker } of this.nodes) breaker.heal();
  }

  /** Who was held for dead and was not, and by whom: it happens where a machine has more to do than it can. */
  falseDeaths(): { member: string; by: string }[] {
    return this.nodes.flatMap((node) =>
      node
        .said('"event":"dead"')
        .filter(({ member, time }) => this.nodes.some((one) => one.id === member && one.livedAt(Date.parse(time))))
        .map(({ member }) => ({ member, by: node.id })),
    );
  }

  /** Ends everything, however it is. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.end('SIGKILL')));
  }

  private dialer(from: number, to: number): string | null {
    const running = this.nodes.filter(({ pid }) => pid !== undefined);
    const pid = processOf(
      from,
      to,
      running.map((node) => node.pid as number),
    );
    return running.find((node) => node.pid === pid)?.id ?? null;
  }
}
