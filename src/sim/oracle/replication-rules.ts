/**
 * Checks the safety rules of history in memory (docs/internals/history.md) at the step that could break each one, against
 * the state of all nodes. A client would notice most violations only after several further faults.
 */
import type { AnyChannelLog, ChannelLog } from '../../core/history/log/channel-log.js';
import type { BranchChoice } from '../../core/history/memory/branch-choice.js';
import type { MemoryGroup } from '../../core/history/memory/memory-group.js';
import type { Cluster } from '../world/cluster.js';
import { before, override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, NEVER } from './delivery-model.js';
import { beforeCommit, checkLeader } from './leader-rules.js';
import type { Losses } from './losses.js';
import type { ViewHistory } from './view-history.js';

const epochOf = (channelLog: AnyChannelLog | undefined): string | undefined => channelLog?.epochHistory.at(-1)?.epoch;

export class ReplicationRules {
  /** The last offset that a replica has stored, by node ID and epoch. An epoch belongs to one log. */
  private readonly stored = new Map<string, number>();

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
    private readonly views: ViewHistory,
    private readonly losses: Losses,
  ) {}

  private readonly report = (rule: string, text: string, channel: string): void =>
    this.oracle.reportViolation(rule, text, channel);

  started(node: SimNode): void {
    const memory = node.mesh.components.history?.memory;
    if (memory === undefined) return;
    checkLeader(node, memory.leader, this.report);
    this.watchReplica(node, memory);
    const { branches } = memory.leadership as unknown as { branches: BranchChoice };
    before(branches, 'choose', (channelLog) => this.checkTakeover(node, channelLog));
    before(memory.leader, 'push', (channelLog) => {
      if (!epochOf(channelLog)!.startsWith(`${node.mesh.boot.toString(36)}-`))
        this.report(
          'rule H5',
          `${node.name} writes in the epoch ${epochOf(channelLog)} of another leader`,
          channelLog.name,
        );
    });
    beforeCommit(memory.leader, (channelLog, offset) => this.checkCommit(node, channelLog, offset));
    override(memory.readHandler, 'replyWhenCommitted', (replyWhenCommitted) => (state, response, reply) => {
      replyWhenCommitted(state, response, (sent) => {
        if (sent.lastOffset > state.committed)
          this.oracle.reportViolation('presence rule 3', `${node.name} lists members at an uncommitted offset`);
        reply(sent);
      });
    });
  }

  private watchReplica({ name, nodeId, mesh }: SimNode, { replica }: MemoryGroup): void {
    const checkFence = (senderId: string, channel: string, apply: () => void): void => {
      if (mesh.replicasOf(channel)[0] === senderId) return apply();
      const describe = (): string => `${epochOf(mesh.peekLog(channel))}:${mesh.peekLog(channel)?.lastOffset}`;
      const earlier = describe();
      apply();
      if (describe() !== earlier)
        this.report('rule H3', `${name} follows ${senderId}, which is not its leader`, channel);
    };
    override(replica, 'onDropReplica', (drop) => (peer, frame) => {
      checkFence(peer.nodeId, frame.channel, () => drop(peer, frame));
    });
    override(replica, 'onReplicate', (replicate) => (peer, frame) => {
      checkFence(peer.nodeId, frame.channel, () => replicate(peer, frame));
      const log = mesh.peekLog(frame.channel);
      if (log !== undefined) this.stored.set(`${nodeId} ${epochOf(log)}`, log.lastOffset);
    });
  }

  private checkTakeover(node: SimNode, channelLog: ChannelLog): void {
    const { name, mesh } = node;
    const { inView, digest } = mesh.components.peers;
    for (const { record, synced, isJoining } of inView) {
      const other = this.cluster.ofBoot(record.boot);
      if (synced === digest || !other?.alive || !other.mesh.peekLog(channelLog.name)) continue;
      // A member can finish joining on the other side of a partition that has not healed, where this node does not see it.
      this.views.observe(node);
      const now = this.oracle.moment();
      if (!isJoining || !this.views.wasPartitioned(channelLog.name, now, now))
        this.report('rule H1', `${name} takes over without the report of ${other.name}`, channelLog.name);
    }
  }

  private checkCommit(node: SimNode, channelLog: AnyChannelLog, offset: number): void {
    const { name: channel } = channelLog;
    const epoch = epochOf(channelLog)!;
    const replicas = node.mesh.replicasOf(channel);
    for (const { nodeId, record } of node.mesh.components.peers.inView) {
      if (!replicas.includes(nodeId))
        this.checkFormerReplica(node, this.cluster.ofBoot(record.boot), channelLog, offset);
      else if ((this.stored.get(`${nodeId} ${epoch}`) ?? 0) < offset)
        this.report('rule H2', `${node.name} commits offset ${offset} before ${nodeId} has it`, channel);
    }
  }

  private checkFormerReplica(
    leader: SimNode,
    other: SimNode | undefined,
    channelLog: AnyChannelLog,
    offset: number,
  ): void {
    const { name: channel } = channelLog;
    const copy = other?.alive ? other.mesh.peekLog(channel) : undefined;
    if (copy === undefined || copy.lastOffset >= offset) return;
    const copiedAt = this.losses.startOf(epochOf(copy)!);
    // The other node may already follow a later leader.
    if (copiedAt > this.losses.startOf(epochOf(channelLog)!)) return;
    // A leader learns of a copy from the other side of a partition only when that node reports it.
    this.views.observe(leader);
    if (this.views.wasPartitioned(channel, copiedAt, NEVER)) return;
    this.report('rule H4', `${leader.name} commits offset ${offset} while ${other!.name} has an older copy`, channel);
  }
}
