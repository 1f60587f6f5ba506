/** A cluster of real processes on one machine, with network faults that a test can inject. */
import { claimPorts } from '../support/ports.js';
import { MAIN } from '../support/program.js';
import { until } from '../support/until.js';
import { processOf } from './connections.js';
import { FaultProxy } from './fault-proxy.js';
import { NodeProcess } from './process.js';

/** A profile that detects a silent member within three seconds. On a busy machine it can cause false positives. */
export const SHORT_TIMEOUTS = 'cluster.profile=local';

/** The timeouts of a node in production, which detect a silent member within ten seconds. */
export const DEFAULT_TIMEOUTS = 'cluster.profile=lan';

/** The settings of all nodes, or a function that returns the settings of one. */
type Settings = readonly string[] | ((id: string) => readonly string[]);

export class Cluster {
  readonly nodes: NodeProcess[] = [];

  private constructor(
    private readonly settings: Settings,
    private readonly direct: boolean,
    private readonly roundTripMs: number,
  ) {}

  /**
   * Starts `count` processes named node-1 to node-n, each behind a fault proxy, and waits until they agree on the
   * membership. Killed nodes are detected immediately in any profile. Tests that pause or partition nodes must name
   * a profile. With `direct`, nodes bypass the proxies, so that a busy test process does not delay their
   * traffic. Otherwise, the proxies add a round trip of `roundTripMs` between any two nodes.
   */
  static async start(
    count: number,
    settings: Settings = [],
    { direct = false, program = MAIN, roundTripMs = 0 } = {},
  ): Promise<Cluster> {
    const cluster = new Cluster(settings, direct, roundTripMs);
    try {
      for (let i = 1; i <= count; i++) await cluster.add(`node-${i}`);
      for (const node of cluster.nodes) node.program = program;
      const [first, ...rest] = cluster.nodes;
      await first.start([]);
      await Promise.all(rest.map((node) => node.start([first.proxy.address])));
      await cluster.agrees();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** Adds a node without starting it. */
  async add(id: string): Promise<NodeProcess> {
    const [front, peers, api, grpc, redis, clients] = await claimPorts(6);
    const proxy = new FaultProxy(front, peers, (port) => this.dialer(port, front), this.direct);
    proxy.delay(this.roundTripMs);
    const flags = [
      `node.id=${id}`,
      `cluster.port=${peers}`,
      `cluster.advertise=${proxy.address}`,
      `api.port=${api}`,
      `api.grpcPort=${grpc}`,
      `api.redisPort=${redis}`,
      `servers=[{port: ${clients}, bind: 127.0.0.1}]`,
      'drainSeconds=1',
      ...(typeof this.settings === 'function' ? this.settings(id) : this.settings),
    ];
    const others = () => this.nodes.filter((other) => other !== node).map((other) => other.proxy.address);
    const node: NodeProcess = new NodeProcess(id, flags, others, proxy);
    this.nodes.push(node);
    return node;
  }

  /** Waits until each of the given nodes, by default all, has exactly those nodes in its view. */
  async agrees(nodes: readonly NodeProcess[] = this.nodes): Promise<void> {
    const expected = nodes.map(({ id }) => id).sort();
    const sees = async (node: NodeProcess) => String(await node.members()) === String(expected);
    await Promise.all(nodes.map((node) => until(() => sees(node), `${node.id} sees ${expected}`)));
  }

  /** Sets the round trip between a node, which need not be running yet, and each of the other nodes. */
  delay(node: NodeProcess, roundTripMs: number): void {
    node.proxy.delay(roundTripMs);
    for (const { proxy } of this.nodes) proxy.delay(roundTripMs, node.id);
  }

  /** Resets the connections between two nodes and refuses new ones in both directions. */
  cut(one: NodeProcess, other: NodeProcess): void {
    one.proxy.cut(other.id);
    other.proxy.cut(one.id);
  }

  /** Blocks traffic from one node to another. The opposite direction stays open. */
  block(from: NodeProcess, to: NodeProcess): void {
    to.proxy.block('in', from.id);
    from.proxy.block('out', to.id);
  }

  /** Removes all network faults. */
  heal(): void {
    for (const { proxy } of this.nodes) proxy.heal();
  }

  /** Lists nodes that were declared dead while they were running, which happens on an overloaded machine. */
  falseDeaths(): { member: string; by: string }[] {
    return this.nodes.flatMap((node) =>
      node
        .logged('"event":"dead"')
        .filter(({ member, time }) => this.nodes.some((one) => one.id === member && one.aliveAt(Date.parse(time))))
        .map(({ member }) => ({ member, by: node.id })),
    );
  }

  /** Kills all nodes. */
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
