/**
 * Chooses which log survives if the members hold different logs of one channel. After a partition, the leader keeps its own
 * branch. A node without seeds needs more care: it restarts as a cluster of its own, and creates each requested channel
 * again until the other members find it. Those logs must not replace the ones that the members have kept.
 */
import type { CoreContext } from '../../context.js';
import type { ReplicaStateEntry } from '../../frames/history.js';
import { RESTART_GENERATION_STEP } from '../../membership/member.js';
import { epochIndex, isPrefix, type LogRange } from '../log/position.js';
import type { Stream } from '../log/stream.js';
import type { HistoryHost } from '../ports.js';

type Log = Stream | ReplicaStateEntry;

/** The time that the members may take to report their logs to a node that they have found. */
const MERGE_MS = 300_000;

/** Returns the prefix shared by all epochs of the process with that instance ID. */
export const epochPrefixOf = (boot: number): string => `${boot.toString(36)}-`;

/** Returns true if `log` never had an entry and `other` had one. Publishes may have bypassed an unverified log. */
export const isUnusedBeside = (log: LogRange, other: LogRange): boolean =>
  log.lastOffset === 0 && other.lastOffset > 0 && !log.epochHistory.some(({ unverified }) => unverified);

const areRelated = (a: LogRange, b: LogRange): boolean =>
  a.epochHistory.some(({ epoch }) => epochIndex(b.epochHistory, epoch) >= 0);

export class BranchChoice {
  private hasMetPeer = false;
  private generation = Number.POSITIVE_INFINITY;
  /** When this process met the cluster, and the number of its last epoch until then. */
  private met = { at: 0, lastEpoch: 0 };

  constructor(
    private readonly context: CoreContext,
    private readonly host: Pick<HistoryHost, 'peers' | 'membership'>,
  ) {}

  /**
   * Call it for each view and before each new epoch. A process meets the cluster when it gets its first peer. Worker
   * processes are each other's first peers, so it also counts when a process learns that an earlier one had its node ID.
   */
  observe(lastEpoch: number): void {
    const hasPeer = this.host.peers.inView.length > 0;
    const { gen } = this.host.membership.self();
    if ((hasPeer && !this.hasMetPeer) || gen - this.generation >= RESTART_GENERATION_STEP)
      this.met = { at: this.context.clock.now(), lastEpoch };
    this.hasMetPeer ||= hasPeer;
    this.generation = gen;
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

  /** Returns true if this process created the log before it met the cluster, and that meeting was recent. */
  private wasCreatedApart({ epochHistory: [first], isInternal }: Stream): boolean {
    const { clock, boot } = this.context;
    const prefix = epochPrefixOf(boot);
    if (isInternal || clock.now() - this.met.at > MERGE_MS || !first?.epoch.startsWith(prefix)) return false;
    return Number.parseInt(first.epoch.slice(prefix.length), 36) <= this.met.lastEpoch;
  }
}
