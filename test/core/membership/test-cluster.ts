/**
 * Connects Membership instances through an in-memory network without sessions. Frames arrive after a fixed latency
 * unless a fault is injected.
 */
import type { Identity, MembershipFrame } from '../../../src/core/frames/index.js';
import { Membership } from '../../../src/core/membership/membership.js';
import { PROFILES, type Timings } from '../../../src/core/membership/timing-profiles.js';
import type { View, ViewChange } from '../../../src/core/peers/view.js';
import { ViewTracker } from '../../../src/core/peers/view.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { SkewedClock } from '../../../src/sim/world/skewed-clock.js';
import { type Host, VirtualTime } from '../../../src/sim/world/time.js';

const RING = { replicateAllUpTo: 8, replicas: 3 };
const noop = (): void => {};

export interface TestNode {
  readonly membership: Membership;
  readonly views: ViewTracker;
  readonly changes: ViewChange[];
  sent: number;
  /** If true, the node neither sends nor receives frames, but its timers keep running. */
  silent: boolean;
  /** True if the node has passed its join gate. */
  ready: boolean;
  /** The addresses of the processes that replaced this node. */
  readonly successors: string[];
  /** The IDs of unknown nodes that were reported dead to this node. */
  readonly unknownDead: string[];
  /** Counter values by name and label. */
  readonly counters: Map<string, number>;
}

export class TestCluster {
  readonly random: SeededRandom;
  readonly nodes = new Map<string, TestNode>();
  /**
   * Directed pairs in the form "a>b". Frames from a to b are lost if the pair is in `cut`, and cannot be sent if it is
   * in `noSession`.
   */
  readonly cut = new Set<string>();
  readonly noSession = new Set<string>();
  latencyMs = 1;
  private readonly time = new VirtualTime();
  /** All nodes share one simulated process and clock. */
  private readonly host: Host = { alive: true, stalledUntil: 0, endTurn: () => this.endTurn() };
  private readonly clock = new SkewedClock(this.time, this.host, 1, 0);

  constructor(
    readonly timings: Timings = PROFILES.lan,
    seed = 1,
  ) {
    this.random = new SeededRandom(seed);
  }

  /** Advances the clock by `ms`. */
  run(ms: number): void {
    this.endTurn();
    const end = this.time.now + ms;
    while (this.time.step(end));
  }

  endTurn(): void {
    while (this.clock.open) this.clock.endTurn();
  }

  /** Pauses the process for `ms`. Timers that became due then fire late. */
  stall(ms: number): void {
    this.host.stalledUntil = this.time.now + ms;
    this.run(ms);
  }

  add(nodeId: string, boot = this.random.uint32() & 0x7fffffff): Membership {
    const log = { debug: noop, info: noop, warn: noop, error: noop };
    const membership: Membership = new Membership(
      {
        nodeId,
        address: `${nodeId}:6788`,
        api: '',
        version: '1',
        zone: 'zone',
        configuredRole: 'full',
        ring: '',
        boot,
      },
      this.timings,
      {
        clock: this.clock,
        random: this.random,
        log,
        meter: {
          count: (counter, by = 1, label = '') => {
            const key = `${counter} ${label}`.trim();
            node.counters.set(key, (node.counters.get(key) ?? 0) + by);
          },
          observe: noop,
        },
        send: (to, frame) => this.send(nodeId, node, to, frame),
        changed: (returned) => node.views.follow(returned),
        heardOfEnd: (record) => void node.unknownDead.push(record.nodeId),
        isReady: () => node.ready,
        replaced: ({ address }) => void node.successors.push(address),
      },
    );
    const views = new ViewTracker(membership, RING, log, (change) => node.changes.push(change));
    const node: TestNode = {
      membership,
      views,
      changes: [],
      sent: 0,
      silent: false,
      ready: true,
      successors: [],
      unknownDead: [],
      counters: new Map(),
    };
    this.nodes.set(nodeId, node);
    membership.start();
    return membership;
  }

  /** Adds `count` members that know each other, named n-000, n-001 and so on. */
  addAll(count: number): Membership[] {
    const all = Array.from({ length: count }, (_, i) => this.add(name(i)));
    const records = all.map((membership) => membership.self());
    for (const membership of all) membership.merge(records);
    this.endTurn();
    return all;
  }

  /** Removes the session from the first node to the second. */
  disconnect(one: number, other: number): void {
    this.noSession.add(`${name(one)}>${name(other)}`);
  }

  of(nodeId: string): TestNode {
    return this.nodes.get(nodeId) as TestNode;
  }

  viewOf(membership: Membership): View {
    return this.of(membership.self().nodeId).views.now;
  }

  /** Kills a process. If `refused` is true, the other nodes see their connections refused. */
  kill(nodeId: string, refused: boolean): void {
    this.of(nodeId).membership.stop();
    this.nodes.delete(nodeId);
    if (refused) for (const { membership } of this.nodes.values()) membership.linkLost(nodeId, 'refused');
  }

  /** Simulates the session handshake between two members, including an `accused` rejection. */
  meet(a: string, b: string): void {
    for (const [one, other] of [
      [this.of(a).membership, this.of(b).membership],
      [this.of(b).membership, this.of(a).membership],
    ]) {
      other.merge(one.records());
      const hello: Identity = one.self();
      if (other.isTombstoned(hello)) {
        one.merge(other.records());
        one.accused(hello);
        other.merge([one.self()]);
      }
    }
  }

  private send(from: string, node: TestNode, to: string, frame: MembershipFrame): boolean {
    if (this.noSession.has(`${from}>${to}`)) return false;
    if (this.nodes.get(from) !== node) return false;
    const target = this.nodes.get(to);
    if (target === undefined) return false;
    if (node.silent) return true;
    node.sent += 1;
    if (this.cut.has(`${from}>${to}`)) return true;
    this.clock.after(this.latencyMs, () => {
      if (!target.silent && this.nodes.get(to) === target) target.membership.received(from, frame);
    });
    return true;
  }
}

export function name(i: number): string {
  return `n-${String(i).padStart(3, '0')}`;
}
