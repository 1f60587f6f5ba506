/**
 * The workload of `lumesh sim --durable --consumers`. Each channel has a pool of workers that acknowledge, release and
 * abandon their messages, and a device that subscribes with a consumer. All of them move between nodes.
 * The first channel has a second pool, whose abandoned messages become dead letters.
 */

import { type ConsumerId, type PullOptions, toRanges } from '../../core/history/consumers/protocol.js';
import type { Message, Position, SubscribeOutcome } from '../../core/message.js';
import type { ReplaySubscriber } from '../../core/ports.js';
import { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import { ConsumerModel, type Lease } from './consumer-model.js';
import { DEAD_LETTERS, DeadLetters } from './dead-letters.js';
import type { DurableCluster } from './durable-cluster.js';
import type { LogModel } from './log-model.js';
import type { DurableScenario } from './scenario.js';
import type { DurableWorkload, Report } from './workload.js';

const WORKERS = 2;
/** A lease can end this much early after a change of the leader, because nodes exchange their running time with a delay. */
const LEASE_TOLERANCE_MS = 250;

const DEAD_LETTER_POOL = 'fragile';

export interface ConsumerStage {
  readonly scenario: DurableScenario;
  readonly cluster: DurableCluster;
  readonly workload: DurableWorkload;
  readonly models: readonly LogModel[];
  readonly report: Report;
}

const idOf = ({ name, log }: ConsumerModel): ConsumerId => ({ channel: log.channel.name, user: '', name });

export class ConsumerWorkload {
  readonly deadLetters: DeadLetters;
  /** Once this is true, the workers and devices acknowledge everything that they receive. */
  isDraining = false;
  private readonly models: ConsumerModel[] = [];
  private readonly random: SeededRandom;
  private readonly cluster: DurableCluster;
  private subscribers = 0;
  private restores = 0;

  constructor(private readonly stage: ConsumerStage) {
    this.cluster = stage.cluster;
    this.random = new SeededRandom(stage.scenario.seed, 'consumer workload');
    this.deadLetters = new DeadLetters(stage.cluster.rosters);
  }

  begin(): void {
    const logs = this.stage.models;
    if (logs.length === 0) return;
    for (const log of logs) {
      const pool = this.addModel('workers', log);
      const device = this.addModel('phone', log);
      for (let i = 0; i < WORKERS; i++) this.repeat(600, (node) => this.pull(node, pool));
      this.repeat(2500, (node) => this.subscribe(node, device));
    }
    const fragile = this.addModel(DEAD_LETTER_POOL, logs[0]);
    const maxAttempts = this.random.pick([1, 1, 2]);
    this.repeat(400, (node) => this.pull(node, fragile, { maxAttempts, deadLetterChannel: DEAD_LETTERS }));
    this.repeat(400, (node) => this.isDraining && this.deadLetters.read(node));
  }

  private addModel(name: string, log: LogModel): ConsumerModel {
    const model = new ConsumerModel(name, log, {
      now: () => this.now,
      isDeadLetter: name === DEAD_LETTER_POOL ? (id) => this.deadLetters.has(id) : undefined,
      report: (invariant, text) => this.stage.report(invariant, text, log.channel.name),
    });
    this.models.push(model);
    return model;
  }

  /** Call it when a backup begins. The returned function forgets what the consumers have done since then, for a restore. */
  checkpoint(): () => void {
    const rollbacks = this.models.map((model) => model.checkpoint());
    return () => {
      this.restores++;
      this.deadLetters.rollBack();
      for (const [i, { log }] of this.models.entries()) {
        const copies = this.cluster.sites.map(({ disk }) => disk.logs.get(log.channel.name)?.head.lastOffset ?? 0);
        rollbacks[i](Math.max(...copies));
      }
    };
  }

  private get now(): number {
    return this.cluster.world.time.elapsed;
  }

  /** Runs `act` in a turn of some node after `ms`, unless no node accepts clients. */
  private later(ms: number, act: (node: SimNode) => void): void {
    const { time } = this.cluster.world;
    time.at(time.now + ms, null, () => {
      const nodes = this.cluster.nodes.filter(
        (node) => node.mesh.phase !== 'joining' && this.stage.workload.isInCluster(node),
      );
      if (nodes.length === 0) return;
      const node = this.random.pick(nodes);
      time.at(time.now, node, () => act(node));
    });
  }

  private repeat(meanMs: number, act: (node: SimNode) => void): void {
    const ms = this.random.exponential(meanMs);
    this.later(ms, act);
    const { time } = this.cluster.world;
    time.at(time.now + ms, null, () => this.repeat(meanMs, act));
  }

  private note(node: SimNode, { name, log }: ConsumerModel, text: () => string): void {
    const { trace, time } = this.cluster.world;
    if (trace.recording) trace.note(time.now, node.name, `${name} ${text()}`, log.channel.name);
  }

  private pull(node: SimNode, model: ConsumerModel, settings: Partial<PullOptions> = {}): void {
    const { random } = this;
    const requestedAt = this.now;
    const leaseMs = Math.round(random.logUniform(200, settings.maxAttempts ? 1000 : 8000));
    const options = { ...settings, max: random.pick([1, 3, 100]), waitMs: random.pick([0, 0, 300, 1500]), leaseMs };
    node.mesh.consumers.pull(idOf(model), options, (outcome) => {
      if (!outcome.ok) return;
      const { messages, gap } = outcome;
      this.note(
        node,
        model,
        () => `pulls [${messages.map(({ position }) => position.offset)}] for ${leaseMs} ms, gap ${gap}`,
      );
      const driftMs = (1 - this.stage.scenario.slowestClock) * this.now;
      const leases = messages.map((message) => {
        model.delivered(message, requestedAt);
        this.cluster.count(message.attempts > 1 ? 'messages pulled again' : 'messages pulled');
        return model.leased(message.position, requestedAt + leaseMs - LEASE_TOLERANCE_MS - driftMs);
      });
      if (gap) model.sawGap();
      this.work(model, leases);
    });
  }

  /** Acknowledges some of the messages, releases others and abandons the rest. */
  private work(model: ConsumerModel, leases: readonly Lease[]): void {
    const { random, restores } = this;
    const finished = leases.filter(() => this.isDraining || random.chance(0.6));
    const released = leases.filter((one) => !finished.includes(one) && random.chance(0.5));
    const soon = (act: (node: SimNode) => void): void =>
      this.later(random.logUniform(1, 500), (node) => restores === this.restores && act(node));
    if (finished.length > 0) soon((node) => this.ack(node, model, finished));
    if (released.length > 0) soon((node) => this.release(node, model, released));
  }

  private release(node: SimNode, model: ConsumerModel, leases: readonly Lease[]): void {
    const positions = leases.map(({ position }) => position);
    const confirm = model.release(leases);
    this.note(node, model, () => `releases [${positions.map(({ offset }) => offset)}]`);
    const request = { op: 'release', id: idOf(model), ranges: toRanges(positions), ms: 0 } as const;
    node.mesh.consumers.request<'release'>(request, (outcome) => {
      this.note(
        node,
        model,
        () => `has released [${positions.map(({ offset }) => offset)}]: ${JSON.stringify(outcome)}`,
      );
      if (outcome.ok) confirm();
    });
  }

  private ack(node: SimNode, model: ConsumerModel, leases: readonly Lease[]): void {
    const positions = leases.map(({ position }) => position);
    const offsets = positions.map(({ offset }) => offset);
    const channel = model.log.channel.name;
    const confirm = model.acknowledge(positions[0], offsets);
    node.mesh.consumers.request<'ack'>({ op: 'ack', id: idOf(model), ranges: toRanges(positions) }, (outcome) => {
      this.note(node, model, () => `acknowledges [${offsets}]: ${JSON.stringify(outcome)}`);
      if (outcome.ok) return this.confirmed(confirm);
      if (outcome.reason === 'unavailable') return;
      if (!this.cluster.rosters.mayReset(channel))
        this.stage.report(
          'delivered messages can be acknowledged',
          `${model.name} was refused: ${outcome.text}`,
          channel,
        );
    });
  }

  private confirmed(confirm: () => void): void {
    confirm();
    this.cluster.count('acknowledgements confirmed');
  }

  /** The device does not close its earlier subscription, so the cluster must replace it. */
  private subscribe(node: SimNode, model: ConsumerModel): void {
    const { mesh } = node;
    const channel = model.log.channel.name;
    const requestedAt = this.now;
    let previous: number | null = null;
    let isAfterGap = false;
    const acknowledge = (position: Position): void => {
      const confirm = model.acknowledge(
        position,
        Array.from({ length: position.offset }, (_, i) => i + 1),
      );
      mesh.consumers.subscriptions.acknowledge(subscriber, channel, position, (outcome) => {
        this.note(node, model, () => `acknowledges up to ${position.offset}: ${JSON.stringify(outcome)}`);
        if (outcome.ok) this.confirmed(confirm);
      });
    };
    const receive = (message: Message): boolean => {
      const position = message.position!;
      this.note(node, model, () => `receives offset ${position.offset}`);
      if (!isAfterGap) model.checkContinues(previous, position);
      model.delivered(message, requestedAt);
      if (isAfterGap) model.sawGap();
      previous = position.offset;
      isAfterGap = false;
      if (this.isDraining || this.random.chance(0.4)) acknowledge(position);
      return true;
    };
    const replay = (messages: readonly Message[]): void => messages.forEach(receive);
    const subscriber: ReplaySubscriber = { id: `phone${++this.subscribers}`, onMessage: receive, replay };
    const notify = (event: string): void => {
      this.note(node, model, () => `is notified: ${event}`);
      this.cluster.count(`consumer subscriptions notified: ${event}`);
      isAfterGap ||= event === 'gap';
      if (event === 'gap') model.sawGap();
    };
    const done = (outcome: SubscribeOutcome): void => replay(outcome.ok ? outcome.history!.replay : []);
    mesh.subscribe(subscriber, channel, done, { consumer: { name: model.name, user: 'u1', notify } });
  }

  /** Returns null once every message is acknowledged or was reported as a gap, otherwise the reason. */
  convergenceBlocker(): string | null {
    for (const model of this.models) {
      const offset = model.firstUnfinished();
      if (offset !== null) return `${model.name} has not finished offset ${offset} of ${model.log.channel.name}`;
    }
    return null;
  }
}
