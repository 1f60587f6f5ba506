/**
 * Chooses which log survives if the members hold different logs of one channel. After a partition, the leader keeps its own
 * branch. A node without seeds needs more care: it restarts as a cluster of its own, and creates each requested channel
 * again until the other members find it. Those logs must not replace the ones that the members have kept.
 */
import type { ReplicaStateEntry } from '../../frames/history.js';
import type { Peer } from '../../peers/peer.js';
import { epochIndex, isPrefix, type LogRange } from '../log/position.js';
import type { Stream } from '../log/stream.js';

type Log = Stream | ReplicaStateEntry;

/** Returns the prefix shared by all epochs of the process with that instance ID. */
export const epochPrefixOf = (boot: number): string => `${boot.toString(36)}-`;

/** Returns true if `log` never had an entry and `other` had one. Publishes may have bypassed an unverified log. */
export const isUnusedBeside = (log: LogRange, other: LogRange): boolean =>
  log.lastOffset === 0 && other.lastOffset > 0 && !log.epochHistory.some(({ unverified }) => unverified);

const areRelated = (a: LogRange, b: LogRange): boolean =>
  a.epochHistory.some(({ epoch }) => epochIndex(b.epochHistory, epoch) >= 0);

export class BranchChoice {
  /** The instance IDs of the peers, or null once a peer has left the view. */
  private peerBoots: readonly number[] | null = [];

  constructor(private readonly boot: number) {}

  viewChanged(peers: readonly Peer[]): void {
    if (this.peerBoots === null) return;
    const boots = new Set(peers.map(({ record }) => record.boot));
    this.peerBoots = this.peerBoots.every((boot) => boots.has(boot)) ? [...boots] : null;
  }

  /** Returns the longest log of the surviving branch, and whether another branch has anything that this log lacks. */
  choose(own: Stream, reports: readonly ReplicaStateEntry[]): { readonly best: Log; readonly hasDiverged: boolean } {
    const all = [own, ...reports];
    const used = own.isInternal ? all : all.filter((log) => !all.some((other) => isUnusedBeside(log, other)));
    const copiesOf = (log: Log): number => used.filter((other) => areRelated(log, other)).length;
    let [best] = used;
    if (best !== own || this.wasCreatedApart(own))
      for (const log of used) if (!areRelated(log, best) && copiesOf(log) >= copiesOf(best)) best = log;
    for (const log of used)
      if (isPrefix(best, log) && (!isPrefix(log, best) || log.firstOffset < best.firstOffset)) best = log;
    return { best, hasDiverged: !used.every((log) => isPrefix(log, best)) };
  }

  /**
   * Returns true if this process created the log and has never lost a peer. An unrelated log then comes from a cluster
   * that the process did not know. The members of that cluster have lost a peer, namely this node's earlier process.
   */
  private wasCreatedApart({ epochHistory: [first], isInternal }: Stream): boolean {
    return !isInternal && this.peerBoots !== null && (first?.epoch.startsWith(epochPrefixOf(this.boot)) ?? false);
  }
}
