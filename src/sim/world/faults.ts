/** The nemesis injects each kind of fault at random intervals until it is stopped. */
import type { Lane } from '../../core/ports.js';
import type { Faults } from '../scenario/fault-plan.js';
import type { Swarm } from '../scenario/swarm.js';
import type { Workload } from '../workloads/workload.js';
import type { Cluster } from './cluster.js';
import { SeededRandom } from './random.js';
import type { SimNode, Site } from './sim-node.js';
import type { VirtualTime } from './time.js';

const MAX_SEEDS = 5;
/** The maximum extra latency of a slow route. */
export const SLOWEST_MS = 2000;
/** A node that is busy for longer than this fails every probe. */
const LONGEST_ROUND_MS = 1000;

export class Nemesis {
  private stopped = false;
  private spare: number;
  /** True while a rolling restart is in progress. */
  /** The number of restarts that are scheduled. They also happen after the faults have stopped. */
  pendingStarts = 0;
  private rolling = false;
  /** A false death notice to deliver to a node when it next sends HELLO. */
  private pendingNotice: { readonly at: Site; readonly victim: Site } | null = null;
  /** A separate random stream for some fault kinds, so that they do not affect a seed's other draws. */
  private readonly extraRandom: SeededRandom;

  constructor(
    private readonly swarm: Swarm,
    private readonly cluster: Cluster,
    private readonly workload: Workload,
    private readonly time: VirtualTime,
    private readonly random: SeededRandom,
  ) {
    this.spare = swarm.spare;
    this.extraRandom = new SeededRandom(swarm.seed, 'more faults');
  }

  begin(): void {
    const acts: Readonly<Record<keyof Faults, () => void>> = {
      reset: () => this.pair((a, b) => this.cluster.reset(a, b)),
      oneWay: () => this.pair((a, b) => this.oneWay(a, b)),
      clog: () => this.pair((a, b) => this.clog(a, b)),
      stall: () => this.cluster.stall(this.site(), this.random.logUniform(10, 4000)),
      crash: () => this.crash(false),
      vanish: () => this.crash(true),
      accuse: () => this.pair((a, b) => this.cluster.accuse(a, b)),
      join: () => this.join(),
      roll: () => this.roll(),
      flap: () => this.flap(),
      wall: () => this.wall(),
      names: () => this.cluster.world.names.change(),
      partition: () => this.partition(),
      slow: () => this.pair((a, b) => this.slow(a, b)),
      busy: () => this.cluster.busy(this.site(), this.random.integer(1, this.random.integer(10, LONGEST_ROUND_MS))),
      move: () => this.cluster.move(this.site()),
      leader: () => this.disturbLeader(),
      restart: () => this.cluster.nodes.length > 0 && this.bounce(this.random.pick(this.cluster.nodes)),
    };
    for (const [kind, meanMs] of Object.entries(this.swarm.faults)) {
      if (meanMs > 0) this.repeat(meanMs, acts[kind as keyof Faults]);
    }
  }

  /** Stops injecting faults and restores all routes. A stall in progress runs to its end. */
  stop(): void {
    this.stopped = true;
    this.cluster.note('world', 'faults stop');
    this.cluster.world.network.releaseAll();
    for (const { site, roundMs } of this.cluster.nodes) if (roundMs > 0) this.cluster.busy(site, 0);
    this.cluster.world.names.stopFaults();
  }

  private repeat(meanMs: number, act: () => void): void {
    this.time.at(this.time.now + this.random.exponential(meanMs), null, () => {
      if (this.stopped) return;
      act();
      this.repeat(meanMs, act);
    });
  }

  private site(): Site {
    return this.random.pick(this.cluster.sites);
  }

  private pair(act: (a: Site, b: Site) => void): void {
    const a = this.site();
    const b = this.site();
    if (a !== b) act(a, b);
  }

  /** Blocks the routes for `ms`, then releases them. Sometimes resets their links first. */
  private hold(routes: readonly (readonly [Site, Site])[], ms: number, lanes?: readonly Lane[]): void {
    for (const [from, to] of routes) this.cluster.hold(from, to, lanes);
    const resets = this.random.chance(0.3);
    this.time.at(this.time.now + ms, null, () => {
      if (this.stopped) return;
      for (const [from, to] of routes) {
        if (resets) this.cluster.reset(from, to);
        this.cluster.release(from, to);
      }
    });
  }

  /** Blocks one direction. Sometimes also resets the links, which only one side then notices. */
  private oneWay(a: Site, b: Site): void {
    const longest = this.swarm.profile === 'races' ? 1500 : 6000;
    this.hold([[a, b]], this.random.logUniform(20, longest));
    if (this.random.chance(0.2))
      this.time.at(this.time.now + this.random.logUniform(1, 100), null, () => this.cluster.reset(a, b));
  }

  /** Slows one or both lanes in one or both directions. */
  private slow(a: Site, b: Site): void {
    const { random, cluster } = this;
    const lanes = random.chance(0.7) ? [random.pick(['control', 'data'] as const)] : undefined;
    const ms = random.logUniform(5, SLOWEST_MS);
    cluster.slow(a, b, ms, lanes);
    if (random.chance(0.5)) cluster.slow(b, a, ms, lanes);
  }

  private clog(a: Site, b: Site): void {
    const routes: [Site, Site][] = [
      [a, b],
      [b, a],
    ];
    const lanes = this.extraRandom.chance(0.3) ? [this.extraRandom.pick(['control', 'data'] as const)] : undefined;
    this.hold(routes, this.random.logUniform(50, 3000), lanes);
  }

  /**
   * Resets a node's link to one peer and blocks its route to another. `onHello` then tells the node that the second
   * peer is dead.
   */
  private flap(): void {
    const [one, other, c] = this.extraRandom.shuffle([...this.cluster.sites]);
    if (c === undefined) return;
    // The node with the lower ID dials and sends HELLO.
    const [a, b] = one.nodeId < other.nodeId ? [one, other] : [other, one];
    this.hold([[a, c]], this.extraRandom.logUniform(20, 1500));
    this.cluster.reset(a, b);
    this.pendingNotice = { at: a, victim: c };
  }

  /** Blocks new connections in one direction, either temporarily or until the faults stop. */
  private wall(): void {
    const [a, b] = this.extraRandom.shuffle([...this.cluster.sites]);
    if (b === undefined) return;
    this.cluster.wall(a, b);
    if (this.extraRandom.chance(0.3)) return;
    this.time.at(this.time.now + this.extraRandom.logUniform(100, 8000), null, () => this.cluster.unwall(a, b));
  }

  /**
   * Delivers the pending death notice when a HELLO from the site arrives, because a view change is most likely to cause
   * errors during a handshake.
   */
  onHello(from: Site): void {
    const pendingNotice = this.pendingNotice;
    if (this.stopped || pendingNotice?.at !== from) return;
    this.pendingNotice = null;
    this.cluster.accuse(pendingNotice.at, pendingNotice.victim);
  }

  private crash(silent: boolean): void {
    const site = this.site();
    if (!this.cluster.isUp(site) || this.cluster.nodes.length < 2) return;
    this.cluster.crash(site, silent);
    if (this.random.chance(0.8)) this.startLater(site, this.random.logUniform(20, 5000));
  }

  /** Restarts the first map's leader, often after holding its frames so that it has uncommitted entries. */
  private disturbLeader(): void {
    const { cluster, extraRandom } = this;
    const ready = cluster.nodes.filter(({ mesh }) => mesh.phase === 'ready');
    const [leaderId] = ready[0]?.mesh.replicasOf(this.swarm.maps!.maps[0].name) ?? [];
    const leader = ready.find(({ nodeId }) => nodeId === leaderId);
    if (leader === undefined) return;
    if (extraRandom.chance(0.6)) return this.bounce(leader);
    const ms = extraRandom.logUniform(50, 400);
    const routes = ready.filter((node) => node !== leader).map(({ site }) => [leader.site, site] as const);
    this.hold(routes, ms, ['data']);
    if (extraRandom.chance(0.6)) this.time.at(this.time.now + 0.9 * ms, null, () => this.bounce(leader));
  }

  private bounce({ site, alive, mesh }: SimNode): void {
    const { cluster, extraRandom } = this;
    const ready = cluster.nodes.filter((node) => node.mesh.phase === 'ready');
    if (this.stopped || !alive || mesh.phase !== 'ready' || ready.length < 2) return;
    const start = (): void => this.startLater(site, extraRandom.logUniform(50, 500));
    if (extraRandom.chance(0.6)) return cluster.leave(site, (node) => this.workload.drain(node), start);
    cluster.crash(site, false);
    start();
  }

  private startLater(site: Site, ms: number): void {
    this.pendingStarts++;
    this.time.at(this.time.now + ms, null, () => {
      this.pendingStarts--;
      if (!this.cluster.isUp(site)) this.cluster.start(site, this.seedsFor(site));
    });
  }

  /** Picks a few seeds, including a running node if there is one. */
  seedsFor(site: Site): Site[] {
    const others = this.random.shuffle(this.cluster.sites.filter((other) => other !== site));
    const up = others.find((other) => this.cluster.isUp(other));
    const seeds = others.slice(0, this.random.integer(1, MAX_SEEDS));
    if (up !== undefined && !seeds.includes(up)) seeds[0] = up;
    return seeds;
  }

  private join(): void {
    for (let left = this.random.integer(1, 4); left > 0 && this.spare > 0; left--) {
      this.spare--;
      const site = this.cluster.addSite();
      this.startLater(site, this.random.chance(0.5) ? 0 : this.random.logUniform(1, 500));
    }
  }

  /** Gracefully restarts one node, or all nodes one at a time. */
  private roll(): void {
    if (this.rolling || this.cluster.nodes.length < 2) return;
    this.rolling = true;
    const all = this.random.chance(0.3);
    const sites = this.random.shuffle(this.cluster.sites.filter((site) => this.cluster.isUp(site)));
    this.rollNext(all ? sites : sites.slice(0, 1));
  }

  private rollNext(sites: readonly Site[]): void {
    const [site, ...rest] = sites;
    if (site === undefined || this.stopped || !this.cluster.isUp(site) || this.cluster.nodes.length < 2) {
      this.rolling = false;
      return;
    }
    this.restart(site, () => this.rollNext(rest));
  }

  private restart(site: Site, then: () => void): void {
    const { cluster, time } = this;
    const leaving = site.node;
    const deadline = time.now + 30_000;
    cluster.leave(
      site,
      (node) => this.workload.drain(node),
      () => this.startLater(site, this.random.logUniform(1, 1000)),
    );
    const poll = (): void => {
      const back = site.node !== leaving && (!cluster.isUp(site) || site.node!.mesh.phase !== 'joining');
      if (back || time.now > deadline) then();
      else time.at(time.now + 20, null, poll);
    };
    poll();
  }

  private partition(): void {
    const sites = this.random.shuffle([...this.cluster.sites]);
    const side = sites.slice(0, this.random.integer(1, Math.max(1, sites.length - 1)));
    const routes: [Site, Site][] = [];
    for (const a of side) {
      for (const b of sites) if (!side.includes(b)) routes.push([a, b], [b, a]);
    }
    this.hold(routes, this.random.logUniform(500, 9000));
  }
}
