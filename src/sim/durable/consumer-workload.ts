/**
 * The workload of `lumesh sim --durable --consumers`. Each channel has a pool of workers that acknowledge, release and
 * abandon their messages, and a device that subscribes with a consumer. All of them move between nodes.
 */

import { toRanges } from '../../core/history/consumers/protocol.js';
import type { Message, Position, SubscribeOutcome } from '../../core/message.js';
import type { ReplaySubscriber } from '../../core/ports.js';
import { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import { ConsumerModel } from './consumer-model.js';
import type { DurableCluster } from './durable-cluster.js';
import type { LogModel } from './log-model.js';
import type { DurableScenario } from './scenario.js';
import type { Report } from './workload.js';

const WORKERS = 2;
/** A lease can end this much early after a change of the leader, because nodes exchange their running time with a delay. */
const LEASE_TOLERANCE_MS = 250;

export class ConsumerWorkload {
  /** Once this is true, the workers and devices acknowledge everything that they receive. */
  isDraining = false;
  private readonly models: ConsumerModel[] = [];
  private readonly random: SeededRandom;
  private subscribers = 0;

  constructor(
    private readonly scenario: DurableScenario,
    private readonly cluster: DurableCluster,
    private readonly logs: readonly LogModel[],
    private readonly report: Report,
  ) {
    this.random = new SeededRandom(scenario.seed, 'consumer workload');
  }

  begin(): void {
    for (const log of this.logs) {
      const pool = this.addModel('workers', log);
      const device = this.addModel('phone', log);
      for (let i = 0; i < WORKERS; i++) this.repeat(600, (node) => this.pull(node, pool));
      this.repeat(2500, (node) => this.subscribe(node, device));
    }
  }

  private addModel(name: string, log: LogModel): ConsumerModel {
    const channel = log.channel.name;
    const model = new ConsumerModel(name, log, {
      now: () => this.now,
      mayReset: () => this.cluster.rosters.mayReset(channel) || log.restarts > 0,
      report: (invariant, text) => this.report(invariant, text, channel),
    });
    this.models.push(model);
    return model;
  }

  private get now(): number {
    return this.cluster.world.time.now;
  }

  /** Runs `act` in a turn of some node after `ms`, unless no node accepts clients. */
  private later(ms: number, act: (node: SimNode) => void): void {
    const { time } = this.cluster.world;
    time.at(this.now + ms, null, () => {
      const nodes = this.cluster.nodes.filter(({ mesh }) => mesh.phase !== 'joining');
      if (nodes.length === 0) return;
      const node = this.random.pick(nodes);
      time.at(this.now, node, () => act(node));
    });
  }

  private repeat(meanMs: number, act: (node: SimNode) => void): void {
    const ms = this.random.exponential(meanMs);
    this.later(ms, act);
    this.cluster.world.time.at(this.now + ms, null, () => this.repeat(meanMs, act));
  }

  private note(node: SimNode, { name, log }: ConsumerModel, text: () => string): void {
    const { trace } = this.cluster.world;
    if (trace.recording) trace.note(this.now, node.name, `${name} ${text()}`, log.channel.name);
  }

  private pull(node: SimNode, model: ConsumerModel): void {
    const { random } = this;
    const id = { channel: model.log.channel.name, user: '', name: model.name };
    const requestedAt = this.now;
    const leaseMs = Math.round(random.logUniform(200, 4000));
    const options = { max: random.pick([1, 3, 100]), waitMs: random.pick([0, 0, 300, 1500]), leaseMs };
    node.mesh.consumers.pull(id, options, (outcome) => {
      if (!outcome.ok) return;
      const positions = outcome.messages.map(({ position }) => position);
      const isTimeExact = this.scenario.slowestClock === 1 && !this.cluster.hadWrongClock;
      this.note(node, model, () => `pulls [${positions.map(({ offset }) => offset)}], gap ${outcome.gap}`);
      model.hadGap ||= outcome.gap;
      for (const message of outcome.messages) {
        model.delivered(message, requestedAt);
        if (isTimeExact) model.leased(message.position, requestedAt + leaseMs - LEASE_TOLERANCE_MS);
        this.cluster.count(message.attempts > 1 ? 'messages pulled again' : 'messages pulled');
      }
      const acknowledged = positions.filter(() => this.isDraining || random.chance(0.7));
      const released = positions.filter((one) => !acknowledged.includes(one) && random.chance(0.3));
      if (acknowledged.length > 0) this.later(random.logUniform(1, 500), (next) => this.ack(next, model, acknowledged));
      for (const position of released) model.released(position);
      if (released.length > 0)
        node.mesh.consumers.request<'release'>({ op: 'release', id, ranges: toRanges(released), ms: 0 }, () => {});
    });
  }

  private ack(node: SimNode, model: ConsumerModel, positions: readonly Position[]): void {
    const id = { channel: model.log.channel.name, user: '', name: model.name };
    const offsets = positions.map(({ offset }) => offset);
    const confirm = model.acknowledge(offsets);
    node.mesh.consumers.request<'ack'>({ op: 'ack', id, ranges: toRanges(positions) }, (outcome) => {
      this.note(node, model, () => `acknowledges [${offsets}]: ${JSON.stringify(outcome)}`);
      if (outcome.ok) this.confirmed(confirm);
      else if (outcome.reason !== 'unavailable') model.refused(outcome.text);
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
      const confirm = model.acknowledge(Array.from({ length: position.offset }, (_, i) => i + 1));
      mesh.consumers.subscriptions.acknowledge(subscriber, channel, position, (outcome) => {
        this.note(node, model, () => `acknowledges up to ${position.offset}: ${JSON.stringify(outcome)}`);
        if (outcome.ok) this.confirmed(confirm);
      });
    };
    const receive = (message: Message): boolean => {
      const position = message.position!;
      this.note(node, model, () => `receives offset ${position.offset}`);
      if (!isAfterGap) model.checkContinues(previous, position.offset);
      model.delivered(message, requestedAt);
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
      model.hadGap ||= isAfterGap;
    };
    const done = (outcome: SubscribeOutcome): void => replay(outcome.ok ? outcome.history!.replay : []);
    mesh.subscribe(subscriber, channel, done, { consumer: { name: model.name, user: 'u1', notify } });
  }

  /** Returns null once every message is acknowledged or was reported as a gap, otherwise the reason. */
  convergenceBlocker(): string | null {
    for (const model of this.models) {
      const offset = model.firstUnacknowledged() ?? model.firstUnreported();
      if (offset !== null) return `${model.name} has not received offset ${offset} of ${model.log.channel.name}`;
    }
    return null;
  }
}
