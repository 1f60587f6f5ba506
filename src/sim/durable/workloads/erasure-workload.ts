/** The workload of erasing publishes. It checks reads, replays, pulls and disks against docs/guarantees.md. */

import type { StoreBatch } from '../../../core/history/durable/model/store.js';
import { formatPosition } from '../../../core/history/log/position.js';
import type { HistoryRule } from '../../../core/mesh-options.js';
import { isTombstone } from '../../../core/message/erasure.js';
import type { Message, Position } from '../../../core/message/message.js';
import { isSuccess, type PublishResult } from '../../../core/message/outcome.js';
import { SeededRandom } from '../../world/random.js';
import type { SimLog } from '../../world/sim-log.js';
import type { SimNode } from '../../world/sim-node.js';
import type { DurableSite } from '../site.js';
import { ConsumerClients, type ConsumerStage } from './consumer-clients.js';
import { idOf } from './workload.js';

const CHANNELS = ['erasure.room', 'erasure.jobs', 'erasure.short'];
const [ROOM, JOBS, SHORT] = CHANNELS;
const RULE = { size: 10_000, ttlMs: 30 * 86_400_000, durable: true };

export const ERASURE_RULES: readonly HistoryRule[] = [
  { ...RULE, channels: [ROOM, JOBS] },
  { ...RULE, channels: [SHORT], size: 4 },
];
export const isErasureChannel = (channel: string): boolean => CHANNELS.includes(channel);

interface Post {
  /** The payload and the idempotency key. */
  readonly id: number;
  readonly channel: string;
  readonly targets: readonly Post[];
  readonly erases: readonly string[] | undefined;
}

export class ErasureWorkload {
  private readonly clients: ConsumerClients;
  private readonly posts: Post[] = [];
  private positions = new Map<Post, Position>();
  /** The IDs of the messages whose erasure was confirmed. */
  private erased = new Set<number>();

  constructor(private readonly stage: ConsumerStage) {
    this.clients = new ConsumerClients(stage, new SeededRandom(stage.scenario.seed, 'erasure'));
  }

  begin(): void {
    const { clients } = this;
    const repeat = (meanMs: number, act: (node: SimNode, channel: string) => void): void =>
      clients.repeat(meanMs, (node) => clients.isDraining || act(node, clients.random.pick(CHANNELS)));
    repeat(clients.random.pick([60, 300]), (node, channel) => this.publish(node, channel));
    repeat(100, (node, channel) => this.read(node, channel));
    repeat(600, (node, channel) => this.replay(node, channel));
    repeat(600, (node) => this.pull(node));
  }

  stop(): void {
    this.clients.isDraining = true;
  }

  /** Holes exist only briefly, so a read starts whenever a replica writes one. */
  observe({ node }: DurableSite, { changes }: StoreBatch): void {
    const { time } = this.stage.cluster.world;
    for (const {
      stored: { channel },
      head,
    } of changes)
      if (node !== null && isErasureChannel(channel) && head?.holes.length)
        time.at(time.now, node, () => this.read(node, channel));
  }

  /** Lost disks can take an erasing publish with them. */
  private isExempt(channel: string): boolean {
    const { rosters } = this.stage.cluster;
    return rosters.mayReset(channel) || rosters.uncopied.has(channel);
  }

  private report(invariant: string, text: string, channel: string): void {
    if (!this.isExempt(channel)) this.stage.report(invariant, text, channel);
  }

  private publish(node: SimNode, channel: string): void {
    const { random } = this.clients;
    const stored = [...this.positions.keys()].filter((post) => post.channel === channel);
    const count = stored.length === 0 ? 0 : random.pick([0, 1, 1, 2]);
    const targets = Array.from({ length: count }, () => random.pick(random.chance(0.5) ? stored.slice(-3) : stored));
    const erases = count === 0 ? undefined : targets.map((target) => formatPosition(this.positions.get(target)!));
    const post = { id: this.posts.length, channel, targets, erases };
    this.posts.push(post);
    this.send(node, post);
    // A key is guaranteed only while its message is retained.
    if (channel !== SHORT && random.chance(0.3))
      this.clients.later(random.logUniform(1, 5000), (other) => this.send(other, post));
  }

  private send({ mesh }: SimNode, post: Post): void {
    const { id, channel, erases, targets } = post;
    const { restores } = this.clients;
    const data = new Uint8Array(4);
    new DataView(data.buffer).setUint32(0, id);
    const done = (result: PublishResult): void => {
      if (restores !== this.clients.restores) return;
      if (!isSuccess(result)) {
        if (result.reason === 'invalid_argument')
          this.report('stored positions can be erased', result.problem, channel);
        return;
      }
      if (result.position !== undefined) this.positions.set(post, result.position);
      for (const target of targets) this.confirm(target);
    };
    mesh.publish({ channel, data, binary: true }, { key: String(id), erases }, done);
  }

  /**
   * The newest complete replicas must have the tombstone already. A node that
   * was stopped during the erasure applies it when it returns.
   */
  private confirm({ id, channel }: Post): void {
    this.erased.add(id);
    this.clients.count('erasures confirmed');
    const { sites, rosters } = this.stage.cluster;
    const term = Math.max(...sites.map(({ disk }) => disk.logs.get(channel)?.head.term ?? 0));
    // A new term does not write to replicas that are equal, so an absent node can still have the highest term.
    const present = sites.filter(({ nodeId }) => !rosters.wasAbsentAfter(nodeId, term));
    const logs = present.flatMap(({ disk }) => disk.logs.get(channel) ?? []);
    if (logs.some((log) => log.head.term === term && log.head.holes.length === 0 && visibleIn(log).includes(id)))
      this.report('confirmed erasures are stored', `a replica still has #${id}`, channel);
  }

  /** Returns a check for the messages of a request that starts now. A message that a reader sees is committed. */
  private checker({ name }: SimNode, channel: string): (messages: readonly Pick<Message, 'data'>[]) => void {
    const erased = new Set(this.erased);
    const { restores } = this.clients;
    return (messages) => {
      if (restores !== this.clients.restores) return;
      for (const id of messages.map(({ data }) => idOf(data))) {
        if (id < 0 || erased.has(id))
          return this.report('erased messages stay hidden', `${name} returned #${id}`, channel);
        for (const target of this.posts[id].targets) this.erased.add(target.id);
      }
    };
  }

  private read(node: SimNode, channel: string): void {
    const check = this.checker(node, channel);
    node.mesh.history.read(channel, { limit: RULE.size }, (outcome) => outcome.ok && check(outcome.messages));
  }

  private replay(node: SimNode, channel: string): void {
    const check = this.checker(node, channel);
    const subscriber = { id: `${channel} ${this.clients.now}`, onMessage: () => true };
    node.mesh.subscriptions.subscribe(
      subscriber,
      channel,
      (outcome) => {
        if (outcome.ok) check(outcome.history?.replay ?? []);
        node.mesh.subscriptions.unsubscribeAll(subscriber);
      },
      { since: { epoch: '', offset: -20 } },
    );
  }

  /** No job is acknowledged, so erased ones are often waiting for another attempt. */
  private pull(node: SimNode): void {
    const check = this.checker(node, JOBS);
    const pool = { channel: JOBS, user: '', name: 'workers' };
    node.mesh.consumers.pull(
      pool,
      { max: 5, waitMs: 0, leaseMs: 1500 },
      (outcome) => outcome.ok && check(outcome.messages),
    );
  }

  /** Call it when a backup begins. The returned function is called after a restore. */
  checkpoint(): () => void {
    const positions = [...this.positions];
    const erased = [...this.erased];
    return () => {
      this.clients.restores++;
      this.positions = new Map(positions);
      this.erased = new Set(erased);
    };
  }

  /** Returns null once each disk has a tombstone for exactly the targets of its messages, otherwise the reason. */
  convergenceBlocker(): string | null {
    for (const { name, site } of this.stage.cluster.storingNodes)
      for (const channel of CHANNELS) {
        const log = site.disk!.logs.get(channel);
        if (log === undefined || this.isExempt(channel)) continue;
        const entries = [...log.entries.values()];
        const targets = new Set(entries.flatMap(({ key }) => this.posts[Number(key)].targets.map(({ id }) => id)));
        const lost = entries.find((entry) => isTombstone(entry) && !targets.has(Number(entry.key)));
        if (lost !== undefined) this.report('only stored publishes erase', `${name} has erased #${lost.key}`, channel);
        const kept = visibleIn(log).find((id) => targets.has(id) || this.erased.has(id));
        if (kept !== undefined) return `${name} still has the erased message #${kept} of ${channel}`;
      }
    return null;
  }
}

const visibleIn = ({ entries }: SimLog): number[] => [...entries.values()].map(({ data }) => idOf(data));
