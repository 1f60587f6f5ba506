/** Records the events after which docs/guarantees.md and docs/history.md allow a log to lack its earlier messages. */
import { containsPosition, isPrefix, type LogRange, positionAt } from '../../core/history/log/position.js';
import { areRelated } from '../../core/history/memory/branch-choice.js';
import type { Position } from '../../core/message/message.js';
import type { Cluster } from '../world/cluster.js';
import { override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER } from './delivery-model.js';

/**
 * `lost` means that all replicas have exited and no copy remains. `evicted` means that a node emptied the log to stay within
 * `historyBytes`. `purged` means that a client requested the removal of its messages. `merged` means that a leader
 * chose one of two diverged logs, or that one of them was lost with its last copy before a leader could choose.
 */
export type LossKind = 'lost' | 'evicted' | 'purged' | 'merged';

const hasCopy = ({ mesh }: SimNode, channel: string): boolean => Boolean(mesh.history.explain(channel)?.copy);

/**
 * Returns true if the log on `node` has had messages, and the log on `other` is empty and shares no epoch with it. A node can
 * create such a log during a partition, and it is not a copy.
 */
function isEmptyBranch(other: SimNode, node: SimNode, channel: string): boolean {
  const [branch, log] = [other, node].map(({ mesh }) => mesh.peekLog(channel));
  if (branch?.lastOffset !== 0 || !log?.lastOffset) return false;
  return !areRelated(branch, log);
}

/** The copy of a log that a process had when it exited or evicted it, and the copies that other nodes had at that moment. */
interface LostCopy {
  readonly channel: string;
  readonly lost: LogRange;
  readonly remaining: readonly LogRange[];
}

/** Returns true if `has` is true for the lost copy and false for every remaining one. At least one copy must remain. */
const wasUnique = ({ lost, remaining }: LostCopy, has: (log: LogRange) => boolean): boolean =>
  has(lost) && remaining.length > 0 && !remaining.some(has);

/** Returns true if no remaining copy has the last entry that `node` knows to be committed. */
function endsBranch(node: SimNode, copy: LostCopy): boolean {
  const { epochHistory, leaderState, lastOffset } = node.mesh.peekLog(copy.channel)!;
  const last = positionAt(epochHistory, leaderState?.committed ?? lastOffset);
  return last.offset > 0 && wasUnique(copy, (log) => containsPosition(log, last));
}

function copiesOf(channel: string, nodes: readonly SimNode[]): LogRange[] {
  return nodes.flatMap(({ mesh }) => {
    const log = mesh.peekLog(channel);
    return log === undefined ? [] : [{ epochHistory: [...log.epochHistory], lastOffset: log.lastOffset }];
  });
}

export class Losses {
  private readonly events: { readonly kind: LossKind; readonly channel: string; readonly at: Moment }[] = [];
  private readonly epochStarts = new Map<string, Moment>();
  /** The epochs that leaders started when they merged diverged logs. */
  private readonly mergeEpochs = new Set<string>();
  private readonly lostCopies: LostCopy[] = [];
  private readonly handovers: { readonly node: SimNode; readonly channel: string; readonly at: Moment }[] = [];

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
  ) {}

  /** Records the evictions, merges, epochs and discarded copies of a node that has just started. */
  observe(node: SimNode): void {
    const { mesh } = node;
    mesh.onEviction('drop', (channel) => this.recordLostCopy(node, channel));
    mesh.onEviction('empty', (channel) => this.record('evicted', channel));
    override(mesh.components.history?.memory.leadership, 'openEpoch', (open) => (channel, reset, lastOffset) => {
      if (reset === 'diverged') this.record('merged', channel.name);
      open(channel, reset, lastOffset);
      const { epoch } = channel.epochHistory.at(-1)!;
      this.recordEpoch(epoch);
      if (reset === 'diverged') this.mergeEpochs.add(epoch);
    });
    override(mesh.components.history?.memory.replica, 'onDropReplica', (drop) => (peer, frame) => {
      const hadCopy = hasCopy(node, frame.channel);
      drop(peer, frame);
      if (hadCopy && !hasCopy(node, frame.channel)) this.recordHandover(node, frame.channel);
      const leader = this.cluster.ofBoot(peer.record.boot);
      if (leader !== undefined) this.discarded(leader, frame.channel);
    });
  }

  record(kind: LossKind, channel: string): void {
    this.events.push({ kind, channel, at: this.oracle.moment() });
  }

  /** Records that the node has discarded its copy at the request of a leader that had taken over the log. */
  recordHandover(node: SimNode, channel: string): void {
    this.handovers.push({ node, channel, at: this.oracle.moment() });
  }

  hasHandedOver(node: SimNode, channel: string, from: Moment): boolean {
    return this.handovers.some((one) => one.node === node && one.channel === channel && one.at >= from);
  }

  recordEpoch(epoch: string): void {
    this.epochStarts.set(epoch, this.oracle.moment());
  }

  /** Returns the moment at which a leader began the epoch, which can be long before a client sees it. */
  startOf(epoch: string): Moment {
    return this.epochStarts.get(epoch) ?? NEVER;
  }

  /** Returns the moment at which the copies on the running nodes diverged, or NEVER if they agree. */
  divergedAt(channel: string): Moment {
    const copies = copiesOf(channel, this.cluster.nodes);
    const beginning = ({ epochHistory }: LogRange): Moment => this.startOf(epochHistory.at(-1)!.epoch);
    const moments = copies.flatMap((a) =>
      copies.filter((b) => !isPrefix(a, b) && !isPrefix(b, a)).map((b) => Math.max(beginning(a), beginning(b))),
    );
    return Math.min(NEVER, ...moments);
  }

  /** Records the logs that a process may have held when it exited, and of which the remaining nodes have no copy. */
  ended(node: SimNode, channels: readonly string[]): void {
    for (const channel of channels) {
      const copy = this.recordLostCopy(node, channel);
      if (copy !== null && endsBranch(node, copy)) this.record('merged', channel);
      if (this.cluster.nodes.some((other) => hasCopy(other, channel) && !isEmptyBranch(other, node, channel))) continue;
      // A node that has left gracefully has already discarded its copies.
      const mayHaveHeld = node.mesh.phase === 'left' || node.mesh.replicasOf(channel).includes(node.nodeId);
      if (mayHaveHeld || hasCopy(node, channel)) this.record('lost', channel);
    }
  }

  /** Records that the node is about to lose its copy of a log, because it exits or evicts the log. */
  private recordLostCopy(node: SimNode, channel: string): LostCopy | null {
    const [lost] = copiesOf(channel, [node]);
    if (lost === undefined) return null;
    const others = this.cluster.nodes.filter((other) => other !== node);
    const copy = { channel, lost, remaining: copiesOf(channel, others) };
    this.lostCopies.push(copy);
    return copy;
  }

  /**
   * Returns true if the last copy of a message was lost while another log of the channel still existed. The result of a merge
   * after `publishedAt` counts as a copy, because it has either the message or the reset that reports its loss.
   */
  lostLastCopy(channel: string, position: Position, publishedAt: Moment): boolean {
    const accountsForMessage = (log: LogRange): boolean => {
      const { epoch } = log.epochHistory[0];
      return containsPosition(log, position) || (this.mergeEpochs.has(epoch) && this.startOf(epoch) > publishedAt);
    };
    return this.lostCopies.some((copy) => copy.channel === channel && wasUnique(copy, accountsForMessage));
  }

  /** A leader's request to discard a former replica's copy can arrive after the leader and all its replicas have exited. */
  discarded(leader: SimNode, channel: string): void {
    if (leader.alive || this.isHeld(channel)) return;
    const replicas = leader.mesh.replicasOf(channel);
    const followers = leader.mesh.cluster.members().filter(({ nodeId }) => replicas.includes(nodeId));
    if (!followers.some(({ boot }) => this.cluster.ofBoot(boot)?.alive)) this.record('lost', channel);
  }

  private isHeld(channel: string): boolean {
    return this.cluster.nodes.some((node) => hasCopy(node, channel));
  }

  /** Returns true if the log had such an event in the interval, which is the whole run by default. */
  was(kind: LossKind, channel: string, from: Moment = 0, to: Moment = NEVER): boolean {
    return this.events.some((one) => one.kind === kind && one.channel === channel && one.at >= from && one.at <= to);
  }

  /** Returns the moment of the log's last such event up to `to`, or 0 if there was none. */
  last(kind: LossKind, channel: string, to: Moment): Moment {
    return this.events.findLast((one) => one.kind === kind && one.channel === channel && one.at <= to)?.at ?? 0;
  }

  /** Returns true if the log was ever purged or evicted. Either can take effect on another replica much later. */
  wasEmptied(channel: string): boolean {
    return this.was('purged', channel) || this.was('evicted', channel);
  }
}
