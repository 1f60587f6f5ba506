/**
 * Checks idempotency keys on channels without history, with the exceptions under "Duplicates" in docs/guarantees.md. The
 * delivery checker covers the order, counts and recipients of each attempt.
 */
import { isRetryKey } from '../../core/idempotency/automatic-key.js';
import type { Cluster } from '../world/cluster.js';
import { before, override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import type { DeliveryModel, Moment, Publication } from './delivery-model.js';
import { COMMIT_DELAY_MS, type Commit, commitCutoff, observeCommits } from './key-commits.js';
import { observeReservations, type Reservation } from './key-reservations.js';
import type { ViewHistory } from './view-history.js';

/** The publishes that share one key. */
export interface KeyedCall {
  readonly channel: string;
  readonly key: string;
  readonly attempts: Publication[];
}

/** An attempt that its node has sent or delivered. */
interface Sent extends Reservation {
  readonly publication: Publication;
  readonly at: Moment;
  readonly sentMs: number;
  /** All commits of the attempt's node. */
  readonly commits: readonly Commit[];
}

/** A replica counts as unreachable if a commit takes longer than this to arrive. */
const MAX_TRANSIT_MS = 50;

export class KeyChecker {
  readonly calls: KeyedCall[] = [];
  private readonly sent = new Map<Publication, Sent>();
  private readonly unrecordedOn = new Map<Sent, SimNode[]>();

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
    private readonly views: ViewHistory,
    private readonly count: (name: string) => void,
  ) {}

  started(node: SimNode): void {
    const { router, deduplicator } = node.mesh.components;
    const reservationOf = observeReservations(node, this.cluster);
    const commits = observeCommits(node, this.cluster.world.time);
    before(deduplicator.quorums, 'majorityOf', () => this.count('keys: reservations on a majority'));
    override(router, 'publish', (publish) => (message, done, options) => {
      const { channel, data } = message;
      if (!channel.startsWith('k')) return publish(message, done, options);
      const publication = this.oracle.publications[new DataView(data.buffer, data.byteOffset).getUint32(0)];
      if (options?.route) this.count(`keys: batch lookups ${options.onRouted ? 'before' : 'without'} a reservation`);
      const attempt = { ...reservationOf(channel), publication, commits };
      return publish(message, done, {
        ...options,
        onRouted: (refusal, local) => {
          const sentMs = this.cluster.world.time.now;
          if (refusal === null) this.sent.set(publication, { ...attempt, at: this.oracle.moment(), sentMs });
          options?.onRouted?.(refusal, local);
        },
      });
    });
  }

  checkFinal(): void {
    for (const call of this.calls) this.check(call);
  }

  private check({ channel, key, attempts }: KeyedCall): void {
    const sent = attempts.flatMap((attempt) => this.sent.get(attempt) ?? []).sort((a, b) => a.at - b.at);
    for (const { id, duplicateAt } of attempts) {
      if (duplicateAt === undefined) continue;
      this.count('keys: duplicates suppressed');
      if (!sent.some(({ at }) => at < duplicateAt))
        this.oracle.reportViolation(
          'a duplicate has an original',
          `#${id} was dropped, but ${key} had not been sent`,
          channel,
        );
    }
    // An attempt with a retry key counts only if it reached a subscriber.
    const effective = isRetryKey(key) ? sent.filter(({ publication }) => publication.got.length > 0) : sent;
    for (const [i, second] of effective.entries())
      for (const first of effective.slice(0, i)) this.checkPair(first, second, key);
  }

  private checkPair(first: Sent, second: Sent, key: string): void {
    const exception = this.exceptionFor(first, second, key);
    if (exception !== null) return this.count(`keys: duplicates allowed because ${exception}`);
    const text = `${key} was published as ${describe(first)}, and again as ${describe(second)}`;
    this.oracle.reportViolation('a key is published once', text, first.publication.channel);
  }

  private exceptionFor(first: Sent, second: Sent, key: string): string | null {
    const { views } = this;
    const { channel, node } = first.publication;
    const from = Math.min(first.publication.at, second.publication.at);
    const involved = [node, second.publication.node, ...first.replicas, ...second.replicas];
    if (views.splits.wasDeclaredDead(involved, from, second.at) || views.wasPartitioned(channel, from, second.at))
      return 'of a partition';
    // The attempt that was sent second may have begun its reservation first, and then it has the earlier replicas.
    const [earlier, later] = second.startedMs < first.startedMs ? [second, first] : [first, second];
    const hasCrashed = (one: SimNode): boolean => one.mesh.phase !== 'left' && this.views.endOf(one) < second.at;
    if (lostAllReplicas(first, second, key, hasCrashed) || lostAllReplicas(earlier, later, key, hasCrashed))
      return 'all replicas were replaced or unreachable';
    // A new process can respond under the node ID of a crashed replica, so a response does not show that the replica survived.
    if (first.replicas.every((one) => hasCrashed(one) && views.endOf(one) < second.publication.at))
      return 'all replicas had crashed';
    const unrecordedOn = this.unrecordedOn.get(first) ?? [];
    if (!hasCrashed(node) || unrecordedOn.length === 0) return null;
    // The crash does not excuse a duplicate if a majority should have the key, and the second attempt could reach one of them.
    const others = first.replicas.filter((one) => !unrecordedOn.includes(one));
    const isRecorded =
      others.length > unrecordedOn.length && others.some((one) => one !== node && !wasLost(one, first, second));
    return isRecorded ? null : 'the publishing node crashed';
  }

  /** Records the replicas that lack a key when its node exits, if their commit was not yet due or was lost or in transit. */
  ended(node: SimNode): void {
    const { now } = this.cluster.world.time;
    for (const { channel, key, attempts } of this.calls) {
      for (const attempt of attempts) {
        const sent = this.sent.get(attempt);
        if (attempt.node !== node || sent === undefined) continue;
        const isDue = sent.sentMs < commitCutoff(node, now);
        const awaitsKey = (replica: SimNode): boolean =>
          !replica.mesh.components.keyReplicas.store.find(channel, key) &&
          (!isDue || timelyCommit(sent, key, replica)?.confirmedMs === Infinity);
        this.unrecordedOn.set(sent, sent.replicas.filter(awaitsKey));
      }
    }
  }
}

/**
 * Returns true if a replica of the first attempt crashed or was replaced, and each replica was replaced or was unreachable
 * for a reservation or for the commit. A replica that an attempt merely did not ask excuses nothing.
 */
function lostAllReplicas(first: Sent, second: Sent, key: string, hasCrashed: (node: SimNode) => boolean): boolean {
  const missedCommit = (replica: SimNode): boolean => {
    if (first.responded.has(replica.nodeId) || !second.responded.has(replica.nodeId)) return false;
    const commit = timelyCommit(first, key, replica);
    if (commit === undefined || commit.confirmedMs <= second.startedMs) return false;
    // A paused node sends its commit late. The replica also counts as unreachable during that delay.
    const waitingSinceMs = Math.min(commit.sentMs, first.sentMs + COMMIT_DELAY_MS);
    return second.startedMs > Math.min(commit.failedMs, waitingSinceMs + MAX_TRANSIT_MS);
  };
  return (
    first.replicas.some((one) => hasCrashed(one) || !second.replicas.includes(one)) &&
    first.replicas.every((one) => wasLost(one, first, second) || missedCommit(one))
  );
}

/** Returns true if the replica was replaced, or did not respond to one of the reservations. */
function wasLost(replica: SimNode, first: Sent, second: Sent): boolean {
  const wasSilent = [first, second].some(({ responded }) => responded.get(replica.nodeId) === false);
  return wasSilent || !second.replicas.includes(replica);
}

/** Returns the attempt's commit to the replica, if its node sent one within the allowed delay. */
function timelyCommit({ commits, sentMs }: Sent, key: string, { nodeId }: SimNode): Commit | undefined {
  const timely = commits.filter((commit) => commit.cutoffMs <= sentMs && sentMs <= commit.sentMs);
  return timely.find(({ to, keys }) => to === nodeId && keys.some((used) => used.key === key));
}

function describe({ publication: { id, node, time }, replicas }: Sent): string {
  return `#${id} (${node.name} at ${time.toFixed(1)} ms, replicas ${replicas.map(({ name }) => name).join(' ')})`;
}
