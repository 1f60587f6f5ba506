/** Checks how a leader merges the logs of a channel with history in memory after a partition. */
import type { Frame } from '../../core/frames/index.js';
import type { ChannelLog } from '../../core/history/log/channel-log.js';
import { epochIndex, type LogRange } from '../../core/history/log/position.js';
import type { BranchChoice } from '../../core/history/memory/branch-choice.js';
import type { Cluster } from '../world/cluster.js';
import { before, override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import type { Deadlines } from './deadlines.js';
import type { DeliveryModel } from './delivery-model.js';

/** The start of a channel on a node that had no copy. All later epochs of that log have the same origin. */
interface Origin {
  readonly epoch: string;
  readonly time: number;
  /** For each node, how long the log's age was in transit on its way there. The log seems this much younger to that node. */
  readonly transitMs: Map<SimNode, number>;
}

export class MergeChecker {
  private readonly origins = new Map<string, Origin>();

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
    private readonly deadlines: Deadlines,
  ) {}

  started(node: SimNode): void {
    this.watchChoices(node);
    this.watchAnnouncements(node);
  }

  /** Records the delay of a frame that carries the age of a log. */
  observeFrame(receiver: SimNode, sender: SimNode, frame: Frame, sentAt: number): void {
    if (frame.kind === 'relay') for (const inner of frame.frames) this.observeFrame(receiver, sender, inner, sentAt);
    if (frame.kind !== 'replicate' && frame.kind !== 'replicaState') return;
    for (const log of frame.kind === 'replicate' ? [frame] : frame.entries) {
      const transitMs = this.originOf(log)?.transitMs;
      if (transitMs === undefined) continue;
      const totalMs = (transitMs.get(sender) ?? 0) + this.cluster.world.time.now - sentAt;
      transitMs.set(receiver, Math.max(transitMs.get(receiver) ?? 0, totalMs));
    }
  }

  /**
   * Checks that a side that started the channel again loses to an older history that still has messages (rule H8). The guarantee
   * excludes histories whose ages differ by less than the delays between the nodes and the drift of their clocks.
   */
  private watchChoices(node: SimNode): void {
    const { name, mesh } = node;
    const leadership = mesh.components.history?.memory.leadership;
    if (leadership === undefined) return;
    /** The origins of the logs with messages, among those that the leader is choosing from. */
    const candidates = new WeakMap<ChannelLog, readonly Origin[]>();
    before((leadership as unknown as { branches: BranchChoice }).branches, 'choose', (own, reports) => {
      const withMessages = [own, ...reports].filter(({ firstOffset, lastOffset }) => firstOffset <= lastOffset);
      candidates.set(own, own.isInternal ? [] : withMessages.flatMap((log) => this.originOf(log) ?? []));
    });
    override(leadership, 'openEpoch', (open) => (channelLog, reset, lastOffset) => {
      const continued = this.originOf(channelLog);
      open(channelLog, reset, lastOffset);
      const { epoch } = channelLog.epochHistory.at(-1)!;
      const kept = continued ?? { epoch, time: this.cluster.world.time.elapsed, transitMs: new Map() };
      this.origins.set(epoch, kept);
      const older = candidates.get(channelLog)?.find((origin) => this.isMeasurablyOlder(origin, kept, node));
      candidates.delete(channelLog);
      if (older === undefined) return;
      const describe = ({ epoch, time }: Origin): string => `${epoch} from ${time.toFixed(1)} ms`;
      const text = `${name} keeps the log ${describe(kept)} and discards the log ${describe(older)}, which has messages`;
      this.oracle.reportViolation('the older history survives', text, channelLog.name);
    });
  }

  /** Returns true if `log` seems older to `node` even if the slowest clock measured its age and the fastest measured `other`'s. */
  private isMeasurablyOlder(log: Origin, other: Origin, node: SimNode): boolean {
    const { elapsed } = this.cluster.world.time;
    const rates = this.cluster.sites.map(({ clockRate }) => clockRate);
    const ageMs = elapsed - log.time - (log.transitMs.get(node) ?? 0);
    return ageMs * Math.min(...rates) > (elapsed - other.time) * Math.max(...rates);
  }

  private originOf({ epochHistory }: Pick<LogRange, 'epochHistory'>): Origin | undefined {
    return this.origins.get(epochHistory.at(-1)?.epoch ?? '');
  }

  /** Checks that a leader announces its position after a member has reported another leader's epoch (rule H7). */
  private watchAnnouncements(node: SimNode): void {
    const { history } = node.mesh.components;
    if (history === null) return;
    const unannounced = new Map<string, object>();
    before(history, 'epochBegan', ({ name }) => unannounced.delete(name));
    before(history.memory.leadership, 'onReplicaState', (peer, { entries }) => {
      for (const { channel, epochHistory } of entries) {
        const log = node.mesh.peekLog(channel);
        const { epoch } = epochHistory.at(-1)!;
        if (!log?.leaderState || epochIndex(log.epochHistory, epoch) >= 0) continue;
        const merge = {};
        unannounced.set(channel, merge);
        const isLeader = (): boolean =>
          node.mesh.replicasOf(channel)[0] === node.nodeId && node.mesh.peekLog(channel) !== undefined;
        const text = `${node.name} announces no position after ${peer.nodeId} has reported the epoch ${epoch}`;
        this.deadlines.expect({
          node,
          channel,
          isOpen: () => unannounced.get(channel) === merge && isLeader(),
          isPostponed: () => !node.mesh.peekLog(channel)?.leaderState?.ready,
          onOverdue: () => this.oracle.reportViolation('merges are announced', text, channel),
        });
      }
    });
  }
}
