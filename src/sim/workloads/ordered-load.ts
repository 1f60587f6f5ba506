/**
 * A backend streams numbered messages in ordered batches, in memory or on disk. Like lumesh-client, it resumes at the first
 * failed message, and abandons an attempt that takes too long. It is the only publisher, so message N must get offset N.
 */
import { NO_TTL_MS } from '../../core/history/log/policy.js';
import { type OrderedMessage, publishInOrder } from '../../core/mesh/ordered-publishes.js';
import type { HistoryRule } from '../../core/mesh-options.js';
import { isSuccess, type PublishResult } from '../../core/message/outcome.js';
import type { MapHost } from '../maps/workload.js';
import { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import { SingleChannelLoad } from './single-channel-load.js';

export const ORDERED_CHANNEL = 'ordered';
export const ORDERED_RULE: HistoryRule = { channels: [ORDERED_CHANNEL], size: 100_000, ttlMs: NO_TTL_MS };

const MAX_BATCH = 8;
/** The share of the messages whose condition fails in one attempt, which must stop the later ones. */
const CONFLICT_SHARE = 0.03;
const UNKNOWN_POSITION = { epoch: 'other-1', offset: 1 };

type Host = Pick<MapHost, 'cluster' | 'report' | 'count' | 'mayHaveForked' | 'isInCluster'>;

export class OrderedLoad extends SingleChannelLoad {
  /** The number of the last message that has succeeded. */
  confirmed = 0;
  private readonly random: SeededRandom;

  constructor(private readonly host: Host) {
    super(ORDERED_CHANNEL);
    this.random = new SeededRandom(host.cluster.world.seed, 'ordered batches');
  }

  /** Starts the next attempt after a random time, whether or not the previous one has its results. */
  begin(): void {
    const { random, host } = this;
    const { time } = host.cluster.world;
    time.at(time.now + random.logUniform(10, 1000), null, () => {
      if (this.stopped) return;
      this.begin();
      const ready = host.cluster.nodes.filter((node) => node.mesh.phase === 'ready' && host.isInCluster(node));
      if (ready.length > 0) this.send(random.pick(ready), this.confirmed + 1);
    });
  }

  private send(node: SimNode, first: number): void {
    const { time } = this.host.cluster.world;
    const { mesh } = node;
    const messages = Array.from({ length: this.random.integer(1, MAX_BATCH) }, (_, i) => this.drawMessage(first + i));
    time.at(time.now, node, () =>
      publishInOrder(mesh, mesh.components.ports.clock, messages, (results) => this.check(first, results)),
    );
  }

  private drawMessage(number: number): OrderedMessage {
    const ifPosition = this.random.chance(CONFLICT_SHARE) ? UNKNOWN_POSITION : undefined;
    const message = { channel: ORDERED_CHANNEL, data: new Uint8Array(4), binary: true };
    return { message, options: { key: `message-${number}`, ifPosition } };
  }

  private check(first: number, results: readonly PublishResult[]): void {
    const { host } = this;
    host.count(`ordered batches that ${results.every(isSuccess) ? 'succeeded' : 'stopped'}`);
    for (const [i, result] of results.entries()) {
      if (!isSuccess(result)) continue;
      const number = first + i;
      const offset = result.position?.offset;
      this.confirmed = Math.max(this.confirmed, number);
      if (offset !== number && !host.mayHaveForked(ORDERED_CHANNEL, 0))
        host.report('ordered batches keep their order', `message ${number} has offset ${offset}`, ORDERED_CHANNEL);
    }
  }
}
