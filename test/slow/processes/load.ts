/** A publish and subscribe workload on real processes. It verifies that no message is lost without being reported. */
import type { Test } from 'tap';
import { Audit } from '../../processes/audit.js';
import type { Cluster } from '../../processes/cluster.js';
import type { NodeProcess } from '../../processes/process.js';
import { findViolations, type Miss } from '../../processes/violations.js';
import { until } from '../../support/until.js';
import { Listener, MISSED, Publisher } from './clients.js';

const CHANNEL = 'faults';

export class Load {
  readonly audit = new Audit();
  private readonly listeners: Listener[] = [];
  private readonly publishers: Publisher[] = [];
  private readonly reconnects: Promise<Listener>[] = [];
  private isVerifying = false;

  /** Adds a subscriber on a node. It reconnects if the node closes it because of missed messages. */
  async listen(node: NodeProcess, name = `on ${node.id}`): Promise<Listener> {
    const listener = await Listener.open(this.audit, node, CHANNEL, name);
    this.listeners.push(listener);
    void listener.closed.then((code) => {
      if (code === MISSED && !this.isVerifying) this.reconnects.push(this.listen(node, name));
    });
    return listener;
  }

  /** Adds a publisher on a node. */
  async publish(node: NodeProcess): Promise<Publisher> {
    const publisher = new Publisher(this.audit, `p${this.publishers.length}`, CHANNEL);
    this.publishers.push(publisher);
    await publisher.connect(node);
    publisher.begin();
    return publisher;
  }

  /**
   * Stops the workload and asserts that each message was delivered once and in order or reported as missed, and that
   * the counts are correct. Returns the misses.
   */
  async verify(t: Test, cluster: Cluster): Promise<readonly Miss[]> {
    const { audit } = this;
    this.isVerifying = true;
    await Promise.all(this.reconnects);
    await Promise.all(this.publishers.map((publisher) => publisher.stop()));
    await Promise.all(this.listeners.map((listener) => listener.caughtUp()));
    const gaps = () => cluster.nodes.flatMap((node) => node.gaps());
    const check = () => findViolations(audit, gaps());
    const unreported = () => check().misses.filter(({ record }) => record === null);
    // Gaps are read from the logs, which may lag behind the messages.
    await until(() => unreported().length === 0, 'every missed message is reported').catch(() => undefined);
    const { misses, duplicates, reorderings, miscounts, anomalies } = check();
    const incomplete = audit.incomplete();
    const refused = incomplete.filter((text) => text.endsWith('refused')).length;
    t.comment(`${audit.count} publishes, ${incomplete.length} incomplete, ${refused} refused`);
    t.comment(`${audit.deliveries} deliveries to ${this.listeners.length} subscriptions`);
    for (const record of ['unconfirmed', 'gap', 'lost'])
      t.comment(`${misses.filter((miss) => miss.record === record).length} misses reported as ${record}`);
    // A node that was wrongly declared dead is not ready until it has rejoined.
    const joinedAgain = new Set(cluster.falseDeaths().map(({ member }) => member));
    if (!this.publishers.some(({ node }) => joinedAgain.has(node?.id ?? '')))
      t.equal(refused, 0, 'no publish to a ready node is refused');
    t.strictSame(unreported().slice(0, 5), [], 'every miss is reported');
    t.strictSame(duplicates.slice(0, 5), [], 'no message is duplicated');
    t.strictSame(reorderings.slice(0, 5), [], 'messages arrive in order');
    t.strictSame(miscounts.slice(0, 5), [], 'counts match the deliveries');
    t.strictSame(anomalies.slice(0, 5), [], 'every publish has a result and no message is misrouted');
    for (const publisher of this.publishers) publisher.close();
    await Promise.all(this.listeners.map((listener) => listener.close()));
    return misses;
  }
}

/** Starts one subscriber per node and a publisher on the first node. */
export async function underLoad(cluster: Cluster): Promise<Load> {
  const load = new Load();
  await Promise.all(cluster.nodes.map((node) => load.listen(node)));
  await load.publish(cluster.nodes[0]);
  return load;
}

/** Publishes one message and returns its counts. A refusal, as from a node that is rejoining, counts as a failure. */
export async function probe(node: NodeProcess): Promise<{ s: number; f: number }> {
  const answer = await fetch(`http://${node.addresses.api}/v1/mesh/publish`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ c: CHANNEL, d: 'probe:0' }),
  });
  return ((await answer.json()) as { r?: { s: number; f: number } }).r ?? { s: 0, f: 1 };
}

/** Waits until a publish on the node reaches `count` subscribers without failures. */
export function reaches(node: NodeProcess, count: number): Promise<void> {
  const isReached = async () => {
    const { s, f } = await probe(node);
    return s === count && f === 0;
  };
  return until(isReached, `a publish at ${node.id} reaches ${count} subscribers`);
}

/** Returns the milliseconds until the node reports the given presence count for the workload's channel. */
export async function timeToCount(node: NodeProcess, clients: number): Promise<number> {
  const startedAt = performance.now();
  const counts = async () => {
    const answer = await fetch(`http://${node.addresses.api}/v1/channels/${CHANNEL}/presence?limit=0`);
    return ((await answer.json()) as { r?: { clients: number } }).r?.clients === clients;
  };
  await until(counts, `${node.id} counts ${clients} clients`);
  return Math.round(performance.now() - startedAt);
}

/** Returns the milliseconds until the given nodes, by default all, agree on the membership. */
export async function timeToAgree(cluster: Cluster, nodes?: readonly NodeProcess[]): Promise<number> {
  const startedAt = performance.now();
  await cluster.agrees(nodes);
  return Math.round(performance.now() - startedAt);
}
