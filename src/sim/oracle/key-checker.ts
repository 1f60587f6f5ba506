/**
 * Checks idempotency keys on channels without history, with the exceptions under "Duplicates" in docs/guarantees.md. The
 * delivery checker covers the order, counts and recipients of each attempt.
 */
import { isRetryKey } from '../../core/idempotency/retry-key.js';
import type { Cluster } from '../world/cluster.js';
import { before } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import type { DeliveryModel, Moment, Publication } from './delivery-model.js';
import { observeReservations, type Reservation } from './key-reservations.js';
import type { ViewHistory } from './view-history.js';

/** The publishes that share one key. */
export interface KeyedCall {
  readonly channel: string;
  readonly key: string;
  readonly attempts: Publication[];
}

/** An attempt that its node has passed to the router. */
interface Sent extends Reservation {
  readonly publication: Publication;
  readonly at: Moment;
  readonly sentMs: number;
}

/** The time for which a node may delay the commit of a retry key. */
const COMMIT_DELAY_MS = 50;

export class KeyChecker {
  readonly calls: KeyedCall[] = [];
  private readonly sent = new Map<Publication, Sent>();
  private readonly unrecorded = new Set<Publication>();

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
    private readonly views: ViewHistory,
    private readonly count: (name: string) => void,
  ) {}

  started(node: SimNode): void {
    const { router, deduplicator } = node.mesh.components;
    const reservationOf = observeReservations(node, this.cluster);
    before(deduplicator.quorums, 'majorityOf', () => this.count('keys: reservations on a majority'));
    before(router, 'publish', ({ channel, data }) => {
      if (!channel.startsWith('k')) return;
      const publication = this.oracle.publications[new DataView(data.buffer, data.byteOffset).getUint32(0)];
      const sentMs = this.cluster.world.time.now;
      this.sent.set(publication, { ...reservationOf(channel), publication, at: this.oracle.moment(), sentMs });
    });
  }

  checkFinal(): void {
    for (const call of this.calls) this.check(call);
  }

  private check({ channel, key, attempts }: KeyedCall): void {
    const sent = attempts.flatMap((attempt) => this.sent.get(attempt) ?? []).sort((a, b) => a.at - b.at);
    for (const { id, isDuplicate } of attempts) {
      if (!isDuplicate) continue;
      this.count('keys: duplicates suppressed');
      if (sent.length === 0)
        this.oracle.reportViolation(
          'a duplicate has an original',
          `#${id} was dropped, but ${key} was never sent`,
          channel,
        );
    }
    // An attempt with a retry key counts only if it reached a subscriber.
    const effective = isRetryKey(key) ? sent.filter(({ publication }) => publication.got.length > 0) : sent;
    if (effective.length < 2) return;
    const [first, second] = effective;
    const exception = this.exceptionFor(first, second);
    if (exception !== null) return this.count(`keys: duplicates allowed because ${exception}`);
    const text = `${key} was published as ${describe(first)}, and again as ${describe(second)}`;
    this.oracle.reportViolation('a key is published once', text, channel);
  }

  private exceptionFor(first: Sent, second: Sent): string | null {
    const { views } = this;
    const { channel, node } = first.publication;
    const from = Math.min(first.publication.at, second.publication.at);
    const involved = [node, second.publication.node, ...first.replicas, ...second.replicas];
    if (views.splits.wasDeclaredDead(involved, from, second.at) || views.wasPartitioned(channel, from, second.at))
      return 'of a partition';
    // The attempt that was sent second may have begun its reservation first, and then it has the earlier replicas.
    const [earlier, later] = second.startedMs < first.startedMs ? [second, first] : [first, second];
    if (lostAllReplicas(first, second) || lostAllReplicas(earlier, later))
      return 'all replicas were replaced or unreachable';
    const hasCrashed = node.mesh.phase !== 'left' && this.views.endOf(node) < second.at;
    return hasCrashed && this.unrecorded.has(first.publication) ? 'the publishing node crashed' : null;
  }

  /** Records the attempts whose keys had not reached all replicas when their node exited. */
  ended(node: SimNode): void {
    for (const { channel, key, attempts } of this.calls) {
      const lacksKey = ({ mesh }: SimNode): boolean => !mesh.components.keyReplicas.store.find(channel, key);
      for (const attempt of attempts)
        if (attempt.node === node && this.sent.get(attempt)?.replicas.some(lacksKey)) this.unrecorded.add(attempt);
    }
  }
}

/**
 * Returns true if a replica of the first attempt was replaced, and each of the others was replaced too or was unreachable
 * for one of the attempts. A replica that an attempt merely did not ask excuses nothing.
 */
function lostAllReplicas(first: Sent, second: Sent): boolean {
  const wasReplaced = (replica: SimNode): boolean => !second.replicas.includes(replica);
  const isCommitOverdue = second.startedMs > first.sentMs + COMMIT_DELAY_MS;
  const wasUnreachable = ({ nodeId }: SimNode): boolean => {
    const [toFirst, toSecond] = [first, second].map(({ responded }) => responded.get(nodeId));
    const missedCommit = toFirst === undefined && toSecond === true && isCommitOverdue;
    return toFirst === false || toSecond === false || missedCommit;
  };
  return first.replicas.some(wasReplaced) && first.replicas.every((one) => wasReplaced(one) || wasUnreachable(one));
}

function describe({ publication: { id, node, time }, replicas }: Sent): string {
  return `#${id} (${node.name} at ${time.toFixed(1)} ms, replicas ${replicas.map(({ name }) => name).join(' ')})`;
}
