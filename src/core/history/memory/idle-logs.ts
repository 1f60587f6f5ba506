/**
 * Packs idle logs to save memory, because a log's objects use as much memory as ten small messages. A packed
 * log's state is serialized after its entries and is referenced by a single address. log-store.ts unpacks the
 * log on access.
 */
import type { Epoch } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import type { BlockCursor } from '../log/block-cursor.js';
import type { ChannelLog } from '../log/channel-log.js';
import { LeaderState } from '../log/leader-state.js';

export interface PackerDeps {
  readonly selfId: string;
  digest(): string;
  /** Returns the channel's replicas in the current view, with the leader first. */
  replicas(channel: string): readonly string[];
}

/** The leader state that packed logs share: the other replicas, their sessions and the view. */
interface ReplicaSet {
  readonly number: number;
  readonly digest: string;
  readonly others: readonly string[];
  readonly progress: readonly { readonly peer: Peer; readonly session: Session }[];
  packedLogs: number;
}

/** The part of the leader state that differs between packed logs. */
type OwnState = Pick<LeaderState, 'lastSeqs' | 'hasScannedKeys'>;

export class IdleLogPacker {
  private readonly replicaSets = new Map<number, ReplicaSet>();
  /**
   * The replica sets of the current view and sessions, keyed by the replica array, which the ring shares among
   * channels.
   */
  private current = new Map<readonly string[], ReplicaSet>();
  private lastSetId = 0;

  constructor(
    private readonly cursor: BlockCursor,
    private readonly deps: PackerDeps,
  ) {}

  /**
   * Returns true if the log has no pending work. Internal logs are never packed, because their consumer holds
   * references to their objects.
   */
  canPack({
    name,
    isInternal,
    pins,
    waitingForLeader,
    replicaReports: reports,
    epochHistory,
    leaderState,
    checkedViewDigest,
    lastOffset,
  }: ChannelLog): boolean {
    if (isInternal || pins > 0 || waitingForLeader !== null || epochHistory.length === 0) return false;
    const { replicas, selfId, digest } = this.deps;
    const isChecked = checkedViewDigest === digest();
    if (leaderState === null)
      return reports === null && (isChecked || checkedViewDigest === '') && replicas(name)[0] !== selfId;
    if (!isChecked || !leaderState.isIdle(lastOffset)) return false;
    // Reports from current replicas are superseded by their progress and can be discarded.
    for (const peer of reports?.keys() ?? []) if (!leaderState.replicaIds.includes(peer.nodeId)) return false;
    return true;
  }

  /** Serializes the log and returns its address. `wakeAt` is the time at which the sweep must visit it. */
  pack(channelLog: ChannelLog, wakeAt: number): number {
    const { name, leaderState } = channelLog;
    const replicaSet = leaderState === null ? 0 : this.replicaSetOf(name, leaderState).number;
    return this.write(channelLog, wakeAt, replicaSet, leaderState);
  }

  /**
   * Lets `change` remove or move the entries of a packed log, and returns the log's new address. The log keeps its replica
   * set, so this also works while that set is outdated. `blank` is an empty log with the same name.
   */
  repack(blank: ChannelLog, address: number, change: (channelLog: ChannelLog) => void): number {
    const { wakeAt } = this.peek(address);
    const replicaSet = this.read(blank, address);
    const own = replicaSet === 0 ? null : readOwnState(this.cursor);
    blank.log.open(address);
    change(blank);
    return this.write(blank, wakeAt, replicaSet, own);
  }

  private write(channelLog: ChannelLog, wakeAt: number, replicaSet: number, own: OwnState | null): number {
    const { epochHistory, log } = channelLog;
    const cursor = log.end();
    const { address } = cursor;
    cursor.writeSigned(Math.round(wakeAt));
    cursor.writeNumber(log.length);
    cursor.writeNumber(replicaSet);
    log.save(cursor);
    cursor.writeSigned(Math.floor(channelLog.touchedAt));
    cursor.writeSigned(Math.floor(channelLog.touchedAt) - Math.floor(channelLog.createdAt));
    cursor.writeText(channelLog.droppedOrigin);
    cursor.writeNumber(channelLog.lastOffset);
    cursor.writeNumber(channelLog.maxEntries);
    cursor.writeNumber(channelLog.ttlMs);
    cursor.writeNumber(channelLog.purgedOffset);
    cursor.writeNumber(epochHistory.length);
    for (const { epoch, from, unverified } of epochHistory) {
      cursor.writeText(epoch);
      cursor.writeNumber(2 * from + (unverified ? 1 : 0));
    }
    if (own !== null) writeOwnState(cursor, own);
    // Clear the log object's state, in case a stale reference to it remains.
    channelLog.leaderState = null;
    channelLog.replicaReports = null;
    return address;
  }

  /** Returns a packed log's next sweep time, its entry count and its replica set, which is 0 if it is not led. */
  peek(address: number): { readonly wakeAt: number; readonly entries: number; readonly replicaSet: number } {
    const cursor = this.cursor.to(address);
    return { wakeAt: cursor.readSigned(), entries: cursor.readNumber(), replicaSet: cursor.readNumber() };
  }

  /**
   * Returns true if a packed log needs no work after a change of the cluster. A follower's log needs none unless this node has
   * become its leader. A leader's log needs none if its replicas and their sessions are the same as when it was packed.
   */
  isUpToDate(name: string, address: number): boolean {
    const { replicaSet } = this.peek(address);
    const replicas = this.deps.replicas(name);
    return replicaSet === 0 ? replicas[0] !== this.deps.selfId : this.current.get(replicas)?.number === replicaSet;
  }

  unpack(channelLog: ChannelLog, address: number): void {
    const replicaSet = this.replicaSets.get(this.read(channelLog, address));
    if (replicaSet !== undefined) this.resume(channelLog, replicaSet, readOwnState(this.cursor));
    channelLog.log.open(address);
  }

  /** Copies the metadata into `channelLog` and leaves the packed bytes intact. Returns the number of the replica set, or 0. */
  read(channelLog: ChannelLog, address: number): number {
    const cursor = this.cursor.to(address);
    cursor.readSigned();
    const length = cursor.readNumber();
    const replicaSetNumber = cursor.readNumber();
    channelLog.log.load(cursor, length);
    channelLog.touchedAt = cursor.readSigned();
    channelLog.latestAt = channelLog.touchedAt;
    channelLog.createdAt = channelLog.touchedAt - cursor.readSigned();
    channelLog.droppedOrigin = cursor.readText();
    channelLog.lastOffset = cursor.readNumber();
    channelLog.maxEntries = cursor.readNumber();
    channelLog.ttlMs = cursor.readNumber();
    channelLog.purgedOffset = cursor.readNumber();
    const epochHistory: Epoch[] = [];
    for (let left = cursor.readNumber(); left > 0; left--) {
      const epoch = cursor.readText();
      const from = cursor.readNumber();
      epochHistory.push({ epoch, from: Math.floor(from / 2), unverified: from % 2 === 1 });
    }
    channelLog.epochHistory = epochHistory;
    return replicaSetNumber;
  }

  private resume(channelLog: ChannelLog, replicaSet: ReplicaSet, own: OwnState): void {
    const { epochHistory, lastOffset, purgedOffset } = channelLog;
    const leaderState = new LeaderState(epochHistory[epochHistory.length - 1].epoch, lastOffset);
    leaderState.ready = true;
    leaderState.lastSeqs = own.lastSeqs;
    leaderState.hasScannedKeys = own.hasScannedKeys;
    leaderState.replicaIds = replicaSet.others;
    leaderState.progress = replicaSet.progress.map(({ peer, session }) => ({
      peer,
      session,
      sent: lastOffset,
      acked: lastOffset,
      purgedOffset,
      confirmId: 0,
      isLoading: false,
    }));
    channelLog.leaderState = leaderState;
    // If the replica set is outdated, the digest stays empty and leadership.ts rechecks the replicas.
    const isCurrent =
      replicaSet.digest === this.deps.digest() && this.current.get(this.deps.replicas(channelLog.name)) === replicaSet;
    if (isCurrent && leaderState.isIdle(lastOffset)) channelLog.checkedViewDigest = replicaSet.digest;
    if (--replicaSet.packedLogs === 0 && !isCurrent) this.replicaSets.delete(replicaSet.number);
  }

  private replicaSetOf(name: string, { replicaIds: others, progress }: LeaderState): ReplicaSet {
    const replicas = this.deps.replicas(name);
    const digest = this.deps.digest();
    let replicaSet = this.current.get(replicas);
    if (replicaSet?.digest !== digest || !replicaSet.progress.every(({ peer, session }) => peer.session === session)) {
      if (replicaSet !== undefined) this.invalidateReplicaSets();
      replicaSet = {
        number: ++this.lastSetId,
        digest,
        others,
        progress: progress.map(({ peer, session }) => ({ peer, session })),
        packedLogs: 0,
      };
      this.current.set(replicas, replicaSet);
      this.replicaSets.set(replicaSet.number, replicaSet);
    }
    replicaSet.packedLogs++;
    return replicaSet;
  }

  /** Marks all replica sets as outdated, so that packed logs are rechecked when they are unpacked. */
  invalidateReplicaSets(): void {
    for (const { number, packedLogs } of this.current.values()) if (packedLogs === 0) this.replicaSets.delete(number);
    this.current = new Map();
  }
}

function writeOwnState(cursor: BlockCursor, { lastSeqs, hasScannedKeys }: OwnState): void {
  cursor.writeNumber(2 * (lastSeqs === null ? 0 : lastSeqs.size + 1) + (hasScannedKeys ? 1 : 0));
  for (const [by, seq] of lastSeqs ?? []) {
    cursor.writeNumber(by);
    cursor.writeNumber(seq);
  }
}
function readOwnState(cursor: BlockCursor): OwnState {
  const header = cursor.readNumber();
  const count = Math.floor(header / 2);
  const hasScannedKeys = header % 2 === 1;
  if (count === 0) return { lastSeqs: null, hasScannedKeys };
  const lastSeqs = new Map<number, number>();
  for (let left = count - 1; left > 0; left--) {
    const by = cursor.readNumber();
    lastSeqs.set(by, cursor.readNumber());
  }
  return { lastSeqs, hasScannedKeys };
}
