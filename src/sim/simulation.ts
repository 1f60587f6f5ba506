/**
 * One run: a mesh drawn from a seed lives through its faults under load, is then left in peace until it is whole again,
 * and is judged. Everything it does follows from the seed.
 */

import { PROFILES } from '../core/membership/timing-profiles.js';
import { DEFAULTS, type HistoryRule } from '../core/mesh-options.js';
import { InvariantError } from '../errors.js';
import { unsettled } from './oracle/convergence.js';
import { DeliveryChecker } from './oracle/delivery-checker.js';
import { DeliveryModel, type Violation } from './oracle/delivery-model.js';
import { RowWatch } from './oracle/directory-checker.js';
import { HistoryWatch } from './oracle/history-checker.js';
import { LeaseWatch } from './oracle/lease-checker.js';
import { Bounds } from './oracle/limit-checker.js';
import { PresenceWatch } from './oracle/presence-checker.js';
import { ViewWatch } from './oracle/view-history.js';
import type { SafetyRule } from './safety-rules.js';
import type { Swarm } from './scenario/swarm.js';
import { Trace } from './trace.js';
import { HistoryLoad } from './workloads/history-load.js';
import { PresenceLoad } from './workloads/presence-load.js';
import { Workload } from './workloads/workload.js';
import { Cluster } from './world/cluster.js';
import { NameService } from './world/dns.js';
import { Nemesis, SLOWEST_MS } from './world/faults.js';
import { Network } from './world/network.js';
import { SeededRandom } from './world/random.js';
import type { SimNode, World } from './world/sim-node.js';
import { VirtualTime } from './world/time.js';

const CHECK_MS = 250;
/** Time in which a mesh that is left in peace must become whole; with the slow timings of `wan` that much more. */
const PEACE_MS = 60_000;
const WAN_PEACE_MS = 240_000;
/** Time for the last publishes to be counted. */
const LAST_MS = 2500;

export interface Outcome {
  readonly breaches: readonly Violation[];
  readonly hash: string;
  readonly steps: number;
  readonly publishes: number;
  /** Pairs of a publish and a subscription that was owed it. */
  readonly pairs: number;
  /** Misses that the publisher was told of. */
  readonly reported: number;
  /** Virtual time of the run. */
  readonly ms: number;
  /** Clients of channels with history that came back: how many had everything, and how many were told that they had not. */
  readonly recovered: number;
  readonly notRecovered: number;
}

export class Simulation {
  readonly trace: Trace;
  readonly time: VirtualTime;
  readonly network: Network;
  readonly names: NameService;
  readonly ledger: DeliveryModel;
  readonly cluster: Cluster;
  readonly workload: Workload;
  readonly nemesis: Nemesis;
  readonly views: ViewWatch;
  private readonly judge: DeliveryChecker;
  private readonly bounds: Bounds;
  private readonly leases: LeaseWatch;
  private readonly rows: RowWatch;
  /** Channels with history, where the swarm has any. */
  private readonly history: HistoryLoad | null = null;
  private readonly histories: HistoryWatch | null = null;
  /** Channels with presence, where it has any of those. */
  private readonly presence: PresenceLoad | null = null;
  private readonly presences: PresenceWatch | null = null;
  private readonly byEndpoint = new Map<unknown, SimNode>();

  constructor(
    readonly swarm: Swarm,
    without?: SafetyRule,
    recording = false,
  ) {
    const { seed, tuning, load, history, presence } = swarm;
    const stream = (name: string): SeededRandom => new SeededRandom(seed, name);
    this.trace = new Trace(recording);
    this.time = new VirtualTime(swarm.turns.timersFirst);
    this.network = new Network(this.time, stream('network'), swarm.latency, swarm.laneBatches);
    this.names = new NameService(this.time, stream('names'), swarm.faults.names > 0);
    this.ledger = new DeliveryModel(
      () => this.time.now,
      this.trace,
      (publication) => {
        // The result may come in the very turn in which the view changed.
        this.views.observe(publication.node);
        publication.doneAt = this.ledger.moment();
        this.judge.judge(publication);
      },
    );
    this.cluster = new Cluster(this.world(without), stream('cluster'), swarm.slowestClock, swarm.fastestClock);
    this.views = new ViewWatch(this.cluster, this.ledger);
    this.judge = new DeliveryChecker(this.ledger, this.views, swarm.lossless);
    this.workload = new Workload(load, this.time, this.ledger, stream, swarm.nodes);
    this.nemesis = new Nemesis(swarm, this.cluster, this.workload, this.time, stream('faults'));
    this.bounds = new Bounds(this.time, this.ledger, tuning, load.maxPayload + 200);
    const named = (nodeId: string): SimNode => this.cluster.sites.find((site) => site.nodeId === nodeId)!.node!;
    this.leases = new LeaseWatch(this.time, this.ledger, named, tuning);
    const running = (nodeId: string): SimNode | undefined => this.cluster.nodes.find((node) => node.nodeId === nodeId);
    this.rows = new RowWatch(this.ledger, running, (node) => this.workload.subscribersOf(node));
    const nodes = (): readonly SimNode[] => this.cluster.nodes;
    if (presence !== null) {
      this.presence = new PresenceLoad(presence, this.time, this.ledger, stream('presence'), nodes);
      this.presences = new PresenceWatch(this.cluster, this.presence, this.ledger, presence.hooks, tuning);
      this.workload.others.push(this.presence);
    }
    if (history !== null) {
      // Where bounds are small, keys are forgotten with their entries before their time.
      const forgets =
        tuning.historyBytes !== undefined ||
        tuning.historyMetaTtlMs !== undefined ||
        history.ttlMs < 60_000 ||
        history.removeMs > 0;
      const { historyRecent } = { ...DEFAULTS, ...tuning };
      const windows = forgets
        ? { key: 0, once: 0 }
        : { key: history.size, once: Math.max(history.size, historyRecent) };
      this.history = new HistoryLoad(history, windows, this.time, this.ledger, this.trace, stream('history'), nodes);
      this.histories = new HistoryWatch(this.cluster, this.history, this.ledger, tuning, 20_000);
      this.workload.others.push(this.history);
    }
    this.connect();
  }

  private world(without: SafetyRule | undefined): World {
    const { seed, tuning, turns, history, presence, uptimeMs, aliases, olderNodes } = this.swarm;
    const rules: HistoryRule[] = [];
    if (history !== null) rules.push({ channels: ['h*'], size: history.size, ttlMs: history.ttlMs });
    if (presence !== null) rules.push({ channels: ['p*'], size: 0, ttlMs: 0, presence: true });
    return {
      seed,
      history: rules,
      hooks: presence?.hooks ?? false,
      time: this.time,
      network: this.network,
      names: this.names,
      aliases,
      olderNodes,
      trace: this.trace,
      tuning,
      turns,
      uptimeMs,
      without,
      events: {
        delivered: (node, message, audience) => this.workload.deliver(node, message, audience),
        gap: (node, channel, peer, why) => {
          this.ledger.gap(node, channel, peer, why);
          if (peer === '' && channel !== null) {
            this.history?.book.gap(node, channel);
            this.presence?.gap(node, channel);
          }
        },
        outside: (node, events, done) => this.presence!.outside(node, events, done),
        heard: (node, frame) => this.views.see(node, frame),
        replaced: (node) => this.cluster.endItself(node),
        ready: (node) => {
          this.cluster.note(node.name, 'is ready');
          this.ledger.ready(node);
          this.views.observe(node);
          this.views.ready(node);
        },
      },
    };
  }

  private connect(): void {
    const { trace, time } = this;
    this.cluster.onStart = (node) => {
      this.byEndpoint.set(node.endpoint, node);
      this.bounds.begin(node);
      this.workload.begin(node);
    };
    this.cluster.onEnd = (node) => {
      this.views.end(node);
      this.histories?.ended();
      this.workload.end(node);
    };
    time.afterTurn = (host) => {
      const node = host as SimNode;
      trace.mix(Math.floor(time.now * 1000) | 0);
      trace.mix(node.index);
      this.views.observe(node);
      this.rows.look(node);
    };
    this.network.watch = (to, from, lane, frames, sentAt) => {
      const receiver = this.byEndpoint.get(to)!;
      const sender = this.byEndpoint.get(from)!;
      trace.mix(receiver.index * 1000 + sender.index);
      for (const frame of frames) {
        trace.mix(frame.kind.charCodeAt(0) * 256 + frame.kind.length);
        if (trace.recording) trace.frame(time.now, receiver.name, sender.name, frame);
        if (lane !== 'control') continue;
        if (frame.kind === 'hello') this.nemesis.greeted(sender.site);
        this.leases.see(receiver, sender, frame, sentAt);
        this.rows.see(receiver, sender, frame);
        this.views.see(receiver, frame);
      }
    };
  }

  /** The whole life of a seed. */
  run(): Outcome {
    try {
      this.begin();
      this.history?.begin();
      this.presence?.begin();
      this.nemesis.begin();
      this.runUntil(this.time.now + this.swarm.activeMs);
      this.makePeace();
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      const promise = error instanceof InvariantError ? 'invariant' : 'no exception';
      this.ledger.breach(promise, error.stack ?? error.message);
    }
    return this.outcome();
  }

  /** All first nodes start. */
  begin(): void {
    const { swarm, cluster, time } = this;
    const random = new SeededRandom(swarm.seed, 'begin');
    const sites = Array.from({ length: swarm.nodes }, () => cluster.addSite());
    let at = 0;
    for (const site of sites) {
      const before = sites.slice(0, site.index);
      const seeds = swarm.together ? sites : before.length <= 5 ? before : random.shuffle(before).slice(0, 5);
      time.at(at, null, () => cluster.start(site, seeds));
      at += swarm.together ? random.between(0, 100) : random.scaled(1, 300);
    }
  }

  /** Lets events happen until that moment, or until a promise is broken; checks now and then. */
  runUntil(end: number): boolean {
    const { time, ledger } = this;
    while (time.now < end && ledger.breaches.length === 0) {
      const next = Math.min(end, time.now + CHECK_MS);
      while (ledger.breaches.length === 0 && time.step(next));
      this.check();
    }
    return ledger.breaches.length === 0;
  }

  private check(): void {
    for (const node of this.cluster.nodes) {
      this.bounds.check(node);
      this.leases.check(node, this.ledger.channels);
    }
    this.rows.check(this.cluster.nodes);
    this.histories?.check();
  }

  /** The faults and the load end; the mesh must become whole, and count to the last message. */
  makePeace(): void {
    this.nemesis.stop();
    this.workload.stopped = true;
    if (this.history !== null) this.history.stopped = true;
    if (this.presence !== null) this.presence.stopped = true;
    // What is slowly on its way would hold up what comes behind it.
    if (this.swarm.faults.slow > 0) this.runUntil(this.time.now + SLOWEST_MS);
    const isWhole = this.becomesWhole(
      () =>
        unsettled(this.cluster, this.ledger, this.workload) ??
        this.histories?.unsettled() ??
        this.presences?.unsettled() ??
        null,
    );
    if (!isWhole) return;
    this.publishEverywhere();
    if (!this.runUntil(this.time.now + LAST_MS)) return;
    this.judge.settle();
    this.judgeHistories();
    this.judgePresence();
  }

  /** In the time that it may take; `unsettled` says why it is not yet. */
  private becomesWhole(unsettled: () => string | null): boolean {
    const deadline = this.time.now + (this.swarm.tuning.profile === 'wan' ? WAN_PEACE_MS : PEACE_MS);
    let why: string | null = 'the time is not over';
    while (why !== null && this.time.now < deadline) {
      if (!this.runUntil(this.time.now + CHECK_MS)) return false;
      why = unsettled();
    }
    if (why !== null) this.ledger.breach('whole again after faults', why);
    return why === null;
  }

  private judgePresence(): void {
    if (this.presences === null) return;
    this.presences.ask();
    if (!this.runUntil(this.time.now + LAST_MS)) return;
    this.presences.judge((from) => this.views.wasSplit(from, this.ledger.moment()));
  }

  /** Once more to each channel with history, from each node: everybody gets it, and what was promised holds. */
  private judgeHistories(): void {
    const { history, histories, cluster, time, ledger } = this;
    if (history === null || histories === null) return;
    const { failed } = history.book;
    for (const node of cluster.nodes.slice(0, 40)) {
      time.turn(node, () => {
        for (const channel of history.channels) history.publish(node, channel);
      });
    }
    if (!this.runUntil(time.now + LAST_MS)) return;
    // The last of them may still be on its way through a slow network.
    if (histories.unsettled() !== null && !this.becomesWhole(() => histories.unsettled())) return;
    if (this.isQuick() && history.book.failed > failed)
      ledger.breach('accepted in peace', `${history.book.failed - failed} publishes were not accepted`);
    histories.judge();
    histories.judgeDenied(this.views);
    const wasSplit = (from: number, to: number): boolean => this.views.wasSplit(from, to);
    history.book.judge(wasSplit);
    history.removals.judge(cluster.nodes, history.channels, wasSplit);
    if (this.swarm.lossless) this.judgeGraceful();
    this.runUntil(time.now + LAST_MS);
  }

  /** Nothing but graceful things happened: no past was lost, and everybody recovered who was not away too long. */
  private judgeGraceful(): void {
    this.history?.book.judgePatterns();
    if (this.history?.book.denied.some(({ since, at }) => !this.views.wasDeserted(since, at)))
      this.ledger.breach('graceful runs never root', 'a position was not recoverable');
    for (const node of this.cluster.nodes) {
      for (const reason of ['diverged', 'rules'])
        if (node.counters.has(`history_roots_total ${reason}`))
          this.ledger.breach('graceful runs never root', `${node.name} made a root: ${reason}`);
    }
  }

  /** From each node to each channel, once more: everything must be exact now. */
  private publishEverywhere(): void {
    const { cluster, workload, time, ledger } = this;
    this.judge.lossless = this.isQuick();
    const floods = (node: SimNode): number => node.counters.get('floods_total') ?? 0;
    const before = cluster.nodes.map(floods);
    for (const node of cluster.nodes.slice(0, 40)) {
      time.turn(node, () => {
        for (const channel of ledger.channels)
          if (!workload.others.some((other) => other.has(channel))) workload.publish(node, channel);
      });
    }
    if (!this.runUntil(time.now + LAST_MS)) return;
    if (!this.isQuick()) return;
    cluster.nodes.forEach((node, i) => {
      if (floods(node) > before[i]) ledger.breach('no flood in peace', `${node.name} sent to the whole view`);
    });
  }

  /** Neither a look-up nor a probe can take longer than it may for the network's slowness alone: nobody looks dead who is not. */
  private isQuick(): boolean {
    const { latency, tuning } = this.swarm;
    const { lookupGiveUpMs, profile } = { ...DEFAULTS, ...tuning };
    const roundTripMs = 2 * latency.spread * (latency.minMs + 10 * latency.jitterMs);
    return latency.slowShare === 0 && roundTripMs < Math.min(lookupGiveUpMs, PROFILES[profile].probeTimeoutMs);
  }

  outcome(): Outcome {
    const { ledger, trace, time } = this;
    return {
      breaches: ledger.breaches,
      hash: trace.hash,
      steps: time.steps,
      publishes: ledger.publications.length,
      pairs: ledger.publications.reduce((sum, publication) => sum + publication.expected.length, 0),
      reported: this.judge.reported,
      ms: time.now,
      recovered: this.history?.book.recovered ?? 0,
      notRecovered: this.history?.book.notRecovered ?? 0,
    };
  }
}
