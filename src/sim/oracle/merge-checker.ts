/** Checks how a leader merges the logs of a channel with history in memory after a partition. */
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

  /** Checks that a side that started the channel again loses to an older history that still has messages (rule H8). */
  private watchChoices({ name, mesh }: SimNode): void {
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
      const kept = continued ?? { epoch, time: this.cluster.world.time.elapsed };
      this.origins.set(epoch, kept);
      const older = candidates.get(channelLog)?.find(({ time }) => time < kept.time);
      candidates.delete(channelLog);
      if (older === undefined) return;
      const describe = ({ epoch, time }: Origin): string => `${epoch} from ${time.toFixed(1)} ms`;
      const text = `${name} keeps the log ${describe(kept)} and discards the log ${describe(older)}, which has messages`;
      this.oracle.reportViolation('the older history survives', text, channelLog.name);
    });
  }

  private originOf({ epochHistory }: LogRange): Origin | undefined {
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
