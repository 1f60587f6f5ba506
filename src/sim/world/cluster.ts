/** The simulated cluster: its sites and processes, and the operations that inject faults into them. */
import type { Frame, MemberRecord } from '../../core/frames/index.js';
import type { Lane } from '../../core/ports.js';
import type { Listening } from './network.js';
import type { SeededRandom } from './random.js';
import { SimNode, type Site, type World } from './sim-node.js';
import { startOf } from './time.js';

export class Cluster {
  readonly sites: Site[] = [];
  /** The running processes. */
  nodes: SimNode[] = [];
  /** Callbacks for the start and exit of each process. */
  onStart: (node: SimNode) => void = () => {};
  onEnd: (node: SimNode) => void = () => {};
  private started = 0;
  private readonly byBoot = new Map<number, SimNode>();

  constructor(
    readonly world: World,
    private readonly random: SeededRandom,
    /** The lowest clock rate. The delivery guarantee assumes that any two clocks differ by less than 10%. */
    private readonly slowestClock: number,
    private readonly fastestClock: number,
  ) {}

  /** Adds a site. Pass `nodeId` to reuse the node ID of another site. */
  addSite(nodeId?: string): Site {
    const index = this.sites.length;
    const own = `n${index + 1}`;
    const clockRate = this.random.between(this.slowestClock, this.fastestClock);
    const site: Site = { index, nodeId: nodeId ?? own, address: `${own}:6788`, node: null, clockRate };
    this.sites.push(site);
    if (this.world.aliases) this.world.network.alias(this.seedOf(site), this.place(site));
    return site;
  }

  /** Returns the address that other nodes use as a seed for the site. */
  private seedOf({ address }: Site): string {
    return this.world.aliases ? `also-${address}` : address;
  }

  /**
   * Changes the site's address. Its links break, its seed address still works, and its process keeps advertising the
   * old address.
   */
  move(site: Site): void {
    this.note('network', `${site.nodeId} is no longer reachable at ${site.address}`);
    for (const other of this.sites) if (other !== site) this.reset(site, other);
    this.world.network.leave(site.address);
  }

  place(site: Site): Listening {
    return this.world.network.place(site.address);
  }

  isUp(site: Site): boolean {
    return site.node?.alive ?? false;
  }

  /** Starts a process at the site with the given seeds. */
  start(site: Site, seeds: readonly Site[]): SimNode {
    const node = new SimNode(this.started++, site, this.world);
    site.node = node;
    this.nodes.push(node);
    this.byBoot.set(node.mesh.boot, node);
    this.note(node.name, `starts with seeds ${seeds.map((seed) => seed.nodeId).join(' ') || 'none'}`);
    this.onStart(node);
    this.world.names.began(this.seedOf(site));
    const addresses = seeds.map((seed) => this.seedOf(seed));
    this.world.time.turn(node, () => node.start(this.world.names.seeds(addresses)));
    return node;
  }

  ofBoot(boot: number): SimNode | undefined {
    return this.byBoot.get(boot);
  }

  /**
   * Kills the process. If `silent` is true, the host fails too, so links are not reset and new connections are not
   * refused.
   */
  crash(site: Site, silent: boolean): void {
    const { node } = site;
    if (!node?.alive) return;
    this.note(node.name, silent ? 'is lost in a host failure' : 'is killed');
    node.crashedAt = this.world.time.elapsed;
    this.end(node);
    this.world.network.kill(this.place(site), silent);
  }

  /** Ends a process that found its node ID taken by another process. */
  endItself(node: SimNode): void {
    if (!node.alive) return;
    this.note(node.name, 'exits');
    this.end(node);
    this.world.network.kill(this.place(node.site), false);
  }

  /** Starts a graceful leave. `drain` disconnects the clients, and `then` is called after the process exits. */
  leave(site: Site, drain: (node: SimNode) => void, then: () => void): void {
    const { node } = site;
    if (!node?.alive) return;
    this.note(node.name, 'starts a graceful leave');
    const { time } = this.world;
    time.at(time.now, node, () => {
      node.mesh.leave(
        (drained) => {
          drain(node);
          time.at(time.now + this.random.between(0, 200), node, drained);
        },
        () => {
          // Exit after this turn, so that its frames are sent first.
          time.at(time.now, node, () => {
            node.mesh.stop();
            this.note(node.name, 'has left');
            this.end(node);
            this.world.network.kill(this.place(site), false);
            then();
          });
        },
      );
    });
  }

  private end(node: SimNode): void {
    node.alive = false;
    this.nodes = this.nodes.filter((other) => other !== node);
    this.world.names.ended(this.seedOf(node.site));
    this.onEnd(node);
  }

  stall(site: Site, ms: number): void {
    if (!this.isUp(site)) return;
    const { node } = site;
    this.note(node!.name, `is paused for ${ms.toFixed()} ms`);
    this.postpone(node!, this.world.time.now + ms);
  }

  private postpone(node: SimNode, until: number): void {
    const { now } = this.world.time;
    if (node.stalledUntil <= now) node.stalledFrom = now;
    node.stalledUntil = Math.max(node.stalledUntil, until);
  }

  /** Makes the process handle events only every `roundMs` milliseconds (an integer). 0 restores normal operation. */
  busy(site: Site, roundMs: number): void {
    if (!this.isUp(site)) return;
    const node = site.node!;
    this.note(node.name, `is busy for ${roundMs} ms at a time`);
    // Events that are already postponed must run before new ones.
    this.postpone(node, startOf(node, this.world.time.now));
    node.roundMs = roundMs;
  }

  /** Resets all links between two sites. */
  reset(a: Site, b: Site): void {
    const { endpoint } = this.place(a);
    const to = this.place(b);
    this.note('network', `resets the links between ${a.nodeId} and ${b.nodeId}`);
    for (const wire of endpoint?.simLinks ?? []) {
      if (wire.acceptor?.place === to || wire.dialer.place === to) this.world.network.break(wire);
    }
  }

  /** Blocks traffic from one site to another on `lanes`, or on both lanes by default. */
  hold(from: Site, to: Site, lanes?: readonly Lane[]): void {
    this.note('network', `blocks ${from.nodeId} → ${to.nodeId} ${lanes?.join(' and ') ?? ''}`);
    this.world.network.hold(this.place(from), this.place(to), lanes);
  }

  /** Adds latency from one site to another on `lanes`, or on both lanes by default. */
  slow(from: Site, to: Site, ms: number, lanes?: readonly Lane[]): void {
    this.note('network', `slows ${from.nodeId} → ${to.nodeId} ${lanes?.join(' and ') ?? ''} by ${ms.toFixed()} ms`);
    this.world.network.slow(this.place(from), this.place(to), ms, lanes);
  }

  /** Blocks new connections from one site to another, as a firewall does. */
  wall(from: Site, to: Site): void {
    this.note('network', `${from.nodeId} can no longer dial ${to.nodeId}`);
    this.world.network.wall(this.place(from), this.place(to));
  }
  unwall(from: Site, to: Site): void {
    this.note('network', `${from.nodeId} can dial ${to.nodeId} again`);
    this.world.network.unwall(this.place(from), this.place(to));
  }

  release(from: Site, to: Site): void {
    this.note('network', `unblocks ${from.nodeId} → ${to.nodeId}`);
    this.world.network.release(this.place(from), this.place(to));
  }

  /** Sends `at` false gossip that the live process at `victim` is suspected and dead. */
  accuse(at: Site, victim: Site): void {
    const node = at.node;
    if (!node?.alive || !victim.node?.alive) return;
    // Use an established session, not a link that is in its handshake or leads to the node itself.
    const connected = node.mesh.cluster.members().filter((member) => member.connected);
    const link = node.endpoint.openLinks().find(({ to }) => connected.some(({ address }) => address === to.address));
    if (link === undefined) return;
    const accuser = this.sites.find((site) => site.address === link.to.address)?.nodeId ?? '';
    const suspected: MemberRecord = { ...victim.node.mesh.cluster.self(), state: 'suspect', accuser };
    this.note('world', `${at.nodeId} receives a false death notice for ${victim.nodeId}`);
    const { time, events } = this.world;
    const notice: Frame = { kind: 'gossip', updates: [suspected, { ...suspected, state: 'dead' }] };
    time.at(time.now, node, () => {
      events.injected(node, notice);
      node.mesh.received(link.link, 'control', [notice]);
    });
  }

  note(source: string, text: string): void {
    this.world.trace.note(this.world.time.now, source, text);
  }
}
