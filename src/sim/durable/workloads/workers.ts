/** A pool of workers that acknowledge, release, extend and abandon their messages, each time through another node. */

import { parseLeases } from '../../../core/history/consumers/pools/leases.js';
import {
  type ConsumerId,
  type LeasedMessage,
  type PositionRange,
  type PullOptions,
  toRanges,
} from '../../../core/history/consumers/protocol.js';
import type { SimNode } from '../../world/sim-node.js';
import type { ConsumerModel, Lease } from '../oracle/consumer-model.js';
import type { ConsumerClients } from './consumer-clients.js';
import { idOf } from './workload.js';

/** A lease can end this much early after a change of the leader, because nodes exchange their running time with a delay. */
const LEASE_TOLERANCE_MS = 250;

interface Job {
  readonly message: LeasedMessage;
  readonly lease: Lease;
}

const offsetsOf = (jobs: readonly Job[]): number[] => jobs.map(({ message }) => message.position.offset);

const PICKS = [undefined, 'newestUntried', 'longestDue'] as const;

export class Workers {
  /** The IDs of the messages that a worker has received. */
  readonly received = new Set<number>();
  /** The pulls that have no response, because they are in progress or their node has stopped. */
  openPulls = 0;
  private readonly id: ConsumerId;
  /** If false, the workers name messages by their positions, as programs for earlier releases do. */
  private readonly usesTokens: boolean;
  /** The fraction of the messages that the workers acknowledge. */
  private readonly successShare: number;

  constructor(
    private readonly clients: ConsumerClients,
    private readonly model: ConsumerModel,
    private readonly settings: Pick<PullOptions, 'maxAttempts' | 'deadLetterChannel'> = {},
  ) {
    this.id = { channel: model.log.channel.name, user: '', name: model.name };
    // A repeated request is most harmful if it is a release without a token.
    const hasRepeats = clients.stage.scenario.profile === 'repeats';
    this.usesTokens = clients.random.chance(hasRepeats ? 0.2 : 0.5);
    this.successShare = hasRepeats ? 0.2 : clients.random.pick([0.2, 0.6]);
  }

  /** Returns the time until which a lease certainly lasts if it is requested now. */
  private endOf(leaseMs: number): number {
    const { now, stage } = this.clients;
    return now + leaseMs - LEASE_TOLERANCE_MS - (1 - stage.scenario.slowestClock) * now;
  }

  private rangesOf(jobs: readonly Job[]): PositionRange[] {
    if (!this.usesTokens) return toRanges(jobs.map(({ message }) => message.position));
    return parseLeases(jobs.map(({ message }) => message.lease)) as PositionRange[];
  }

  /** Must be called in a turn of the node. */
  pull(node: SimNode): void {
    const { clients, model } = this;
    const settings = this.settings;
    const { random, now: requestedAt, restores } = clients;
    const leaseMs = Math.round(
      settings.maxAttempts || random.chance(0.4) ? random.logUniform(200, 1500) : random.between(3000, 8000),
    );
    const until = this.endOf(leaseMs);
    const options = { ...settings, max: random.pick([1, 3, 100]), waitMs: random.pick([0, 0, 300, 1500]), leaseMs };
    // The lease time selects the pick, so that it takes no random number.
    const pick = options.max === 1 && options.waitMs === 0 ? PICKS[leaseMs % PICKS.length] : undefined;
    this.openPulls++;
    node.mesh.consumers.pull(this.id, { ...options, pick }, (outcome) => {
      this.openPulls--;
      if (!outcome.ok) return;
      // A node holds a last attempt until the leader confirms it, so a gateway can return one from before a restore.
      if (settings.maxAttempts && restores !== clients.restores) {
        for (const { data } of outcome.messages) this.received.add(idOf(data));
        if (outcome.gap) model.sawGap();
        return;
      }
      const jobs = outcome.messages.map((message) => {
        model.delivered(message, requestedAt);
        this.received.add(idOf(message.data));
        clients.count(message.attempts > 1 ? 'messages pulled again' : 'messages pulled');
        return { message, lease: model.leased(message.position, until) };
      });
      clients.note(node, model, () => `pulls [${offsetsOf(jobs)}] for ${leaseMs} ms, gap ${outcome.gap}`);
      if (outcome.gap) model.sawGap();
      this.work(jobs, leaseMs);
    });
  }

  /** Some workers take longer than their lease. A worker with a long lease never abandons a message. */
  private work(jobs: readonly Job[], leaseMs: number): void {
    const { clients } = this;
    const { random } = clients;
    const finished = jobs.filter(() => clients.isDraining || random.chance(this.successShare));
    const others = jobs.filter((job) => !finished.includes(job) && (leaseMs > 3000 || random.chance(0.6)));
    const isSlow = !clients.isDraining && random.chance(0.4);
    const delay = (): number => (isSlow ? random.between(0, Math.min(4000, 2 * leaseMs)) : random.logUniform(1, 500));
    if (finished.length > 0) clients.later(delay(), (node) => this.acknowledge(node, finished));
    if (others.length === 0) return;
    if (this.usesTokens && random.chance(0.4)) clients.later(delay(), (node) => this.extend(node, others[0]));
    else clients.later(delay(), (node) => this.release(node, others));
  }

  private release(node: SimNode, jobs: readonly Job[]): void {
    const { clients, id } = this;
    const model = this.model;
    // A late release by position ends the checks of its message, so most workers do not send one.
    if (!this.usesTokens && jobs[0].lease.until < clients.now + 500 && clients.random.chance(0.9)) return;
    const leases = jobs.map(({ lease }) => lease);
    let hasOutcome = false;
    const confirm = model.release(leases, this.usesTokens, () => node.alive && !hasOutcome);
    const request = {
      op: 'release',
      id,
      ranges: this.rangesOf(jobs),
      ms: 0,
      isUnseen: clients.random.chance(0.2),
    } as const;
    clients.note(node, model, () => `releases [${offsetsOf(jobs)}]`);
    node.mesh.consumers.request<'release'>(request, (outcome) => {
      hasOutcome = true;
      clients.note(node, model, () => `has released [${offsetsOf(jobs)}]: ${JSON.stringify(outcome)}`);
      if (!outcome.ok) return;
      confirm();
      clients.count(outcome.leased < jobs.length ? 'releases refused' : 'releases confirmed');
    });
  }

  private extend(node: SimNode, job: Job): void {
    const { clients, model, id } = this;
    const ms = Math.round(clients.random.logUniform(200, 3000));
    const until = this.endOf(ms);
    // An extension can also shorten the lease.
    job.lease.until = Math.min(job.lease.until, until);
    node.mesh.consumers.request<'extend'>({ op: 'extend', id, ranges: this.rangesOf([job]), ms }, (outcome) => {
      clients.note(node, model, () => `extends [${offsetsOf([job])}] by ${ms} ms: ${JSON.stringify(outcome)}`);
      if (!outcome.ok) return;
      clients.count(outcome.leased === 0 ? 'extensions refused' : 'extensions confirmed');
      if (outcome.leased === 0) return;
      model.release([job.lease], true);
      this.work([{ ...job, lease: model.leased(job.message.position, until) }], ms);
    });
  }

  private acknowledge(node: SimNode, jobs: readonly Job[]): void {
    const { clients, model, id } = this;
    const { cluster, report } = clients.stage;
    const confirm = model.acknowledge(jobs[0].message.position, offsetsOf(jobs));
    const { restores } = clients;
    // A gateway resends a pending acknowledgement after a restore, which may have undone the message or its pull.
    const mayBeGone = (): boolean => cluster.rosters.mayReset(id.channel) || restores !== clients.restores;
    node.mesh.consumers.request<'ack'>({ op: 'ack', id, ranges: this.rangesOf(jobs) }, (outcome) => {
      clients.note(node, model, () => `acknowledges [${offsetsOf(jobs)}]: ${JSON.stringify(outcome)}`);
      if (outcome.ok) {
        confirm();
        clients.count('acknowledgements confirmed');
      } else if (outcome.reason !== 'unavailable' && !mayBeGone())
        report('delivered messages can be acknowledged', `${model.name} was refused: ${outcome.text}`, id.channel);
    });
  }
}
