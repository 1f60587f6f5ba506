/** Erases messages of a channel in memory, and pages backward through it. */
import { formatPosition } from '../../core/history/log/position.js';
import type { HistoryRule } from '../../core/mesh-options.js';
import type { Position } from '../../core/message/message.js';
import { isSuccess, type PublishResult } from '../../core/message/outcome.js';
import type { MapHost } from '../maps/workload.js';
import { backwardReadProblem } from '../oracle/backward-reads.js';
import { type Moment, NEVER } from '../oracle/delivery-model.js';
import { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import { SingleChannelLoad } from './single-channel-load.js';

export const ERASURE_CHANNEL = 'erasure';
export const ERASURE_RULE: HistoryRule = { channels: [ERASURE_CHANNEL], size: 10_000, ttlMs: 3_600_000 };
const ACTION_MS = 80;

/** A message whose publish was confirmed. */
interface Post {
  readonly position: Position;
  readonly requestedAt: Moment;
  /** True once a publish has tried to erase the message. `erasedAt` is when the first one was confirmed. */
  isTarget: boolean;
  erasedAt: Moment;
}

export class ErasureLoad extends SingleChannelLoad {
  private readonly posts: Post[] = [];
  private readonly random: SeededRandom;

  constructor(private readonly host: Pick<MapHost, 'cluster' | 'moment' | 'report' | 'count' | 'mayHaveForked'>) {
    super(ERASURE_CHANNEL);
    this.random = new SeededRandom(host.cluster.world.seed, 'erasure');
  }

  begin(): void {
    const { random, host } = this;
    const { time } = host.cluster.world;
    time.at(time.now + random.exponential(ACTION_MS), null, () => {
      if (this.stopped) return;
      this.begin();
      const ready = host.cluster.nodes.filter(({ mesh }) => mesh.phase === 'ready');
      if (ready.length === 0) return;
      const node = random.pick(ready);
      time.at(time.now, node, () =>
        this.posts.length > 0 && random.chance(0.5) ? this.read(node) : this.publish(node),
      );
    });
  }

  /** Returns false if a partition or the loss of all replicas may have changed the message or its position. */
  private isCovered({ requestedAt }: Post): boolean {
    return !this.host.mayHaveForked(ERASURE_CHANNEL, requestedAt);
  }

  private pickRecent(): Post {
    return this.random.pick(this.posts.slice(-8));
  }

  private publish({ mesh }: SimNode): void {
    const { host } = this;
    const requestedAt = host.moment();
    const target = this.posts.length > 0 && this.random.chance(0.5) ? this.pickRecent() : undefined;
    if (target) target.isTarget = true;
    const done = (result: PublishResult): void => {
      if (!isSuccess(result)) {
        if (target && result.reason === 'invalid_argument' && this.isCovered(target))
          host.report('stored positions can be erased', result.problem, ERASURE_CHANNEL);
        return;
      }
      if (result.position)
        this.posts.push({ position: result.position, requestedAt, isTarget: false, erasedAt: NEVER });
      if (!target) return;
      target.erasedAt = Math.min(target.erasedAt, host.moment());
      host.count('erasures confirmed');
    };
    mesh.publish(
      { channel: ERASURE_CHANNEL, data: new Uint8Array(4), binary: true },
      {
        erases: target && [formatPosition(target.position)],
      },
      done,
    );
  }

  private read({ mesh, name }: SimNode): void {
    const { host, posts } = this;
    const requestedAt = host.moment();
    const start = this.pickRecent();
    const limit = this.random.integer(1, 10);
    mesh.history.read(ERASURE_CHANNEL, { before: start.position, limit }, (outcome) => {
      if (!outcome.ok || !this.isCovered(start)) return;
      host.count('backward reads');
      const found = new Set(outcome.messages.map(({ position }) => formatPosition(position!)));
      for (const post of posts)
        if (post.erasedAt < requestedAt && found.has(formatPosition(post.position)) && this.isCovered(post))
          host.report(
            'erased messages stay hidden',
            `${name} returned offset ${post.position.offset}`,
            ERASURE_CHANNEL,
          );
      const problem = backwardReadProblem(start.position.offset, limit, outcome.messages, (offset) =>
        posts.some((post) => post.position.offset === offset && !post.isTarget && this.isCovered(post)),
      );
      if (problem !== null) host.report('backward reads are complete', problem, ERASURE_CHANNEL);
    });
  }
}
