/** Subscribes to a pattern on each node. A subscriber must receive each acknowledged message in order and in time, or a gap. */

import { patternName } from '../../../core/channels/pattern.js';
import type { Message } from '../../../core/message/message.js';
import { Deadlines } from '../../oracle/deadlines.js';
import { PatternOrder } from '../../oracle/pattern-order.js';
import { SubscriberGaps } from '../../oracle/subscriber-gaps.js';
import type { SimNode } from '../../world/sim-node.js';
import type { Publication } from '../oracle/log-model.js';
import type { ConsumerStage } from './consumer-clients.js';
import { idOf } from './workload.js';

const PREFIX = 'd';

interface Listener {
  readonly node: SimNode;
  readonly received: Set<number>;
  readonly gaps: SubscriberGaps;
  readonly confirmedAt: number;
}

function isMissing({ id, channel, requestedAt }: Publication, { received, gaps, confirmedAt }: Listener): boolean {
  if (!channel.name.startsWith(PREFIX) || requestedAt <= confirmedAt) return false;
  return !received.has(id) && !gaps.hasSince(channel.name, requestedAt);
}

const describeMiss = ({ id }: Publication, { node }: Listener): string =>
  `the pattern subscriber on ${node.name} has received neither #${id} nor a gap`;

export class PatternListeners {
  readonly deadlines: Deadlines;
  private readonly listeners: Listener[] = [];
  /** The nodes that have disconnected their clients. They may still be running, but their subscribers expect no messages. */
  private readonly drained = new Set<SimNode>();

  constructor(private readonly stage: ConsumerStage) {
    this.deadlines = new Deadlines(stage.cluster, 'durable');
    stage.workload.onAcknowledged = (publication) => this.expect(publication);
    stage.workload.onDrain = (node) => this.drained.add(node);
  }

  /** Must be called in a turn of the node. */
  subscribe(node: SimNode): void {
    const { cluster, workload } = this.stage;
    if (!cluster.nodes.includes(node) || !workload.isInCluster(node)) return;
    const { time } = cluster.world;
    const received = new Set<number>();
    const gaps = new SubscriberGaps(() => time.elapsed);
    const orders = new Map<string, PatternOrder>();
    /** The channels that have had no gap since their last message. */
    const continuous = new Set<string>();
    const onMessage = ({ channel, data, position }: Message): boolean => {
      const order = orders.get(channel) ?? new PatternOrder();
      const hadGap = orders.has(channel) ? !continuous.has(channel) : gaps.hasSince(channel, 0);
      const problem = position && order.receive(position, { hadGap });
      if (problem) this.stage.report('order of patterns', `the pattern subscriber on ${node.name} ${problem}`, channel);
      orders.set(channel, order);
      continuous.add(channel);
      received.add(idOf(data));
      cluster.count('messages received through a pattern');
      return true;
    };
    const gap = (channel: string | null): void => {
      gaps.record(channel);
      if (channel === null) continuous.clear();
      else continuous.delete(channel);
    };
    node.mesh.subscriptions.subscribe({ id: node.name, onMessage, gap }, patternName(`${PREFIX}*.*`), ({ ok }) => {
      continuous.clear();
      if (ok) this.listeners.push({ node, received, gaps, confirmedAt: time.elapsed });
    });
  }

  private expect(publication: Publication): void {
    const channel = publication.channel.name;
    for (const listener of this.listeners)
      this.deadlines.expect({
        node: listener.node,
        channel,
        isOpen: () => !this.drained.has(listener.node) && isMissing(publication, listener),
        isPostponed: () => this.mayAwaitLeader(listener.node),
        onOverdue: () => this.stage.report('no silent loss', describeMiss(publication, listener), channel),
      });
  }

  /** Checks that the subscribers get a gap if the process that has just crashed was the leader of a channel (rule D22). */
  expectGaps(crashed: SimNode): void {
    const { cluster, models, report } = this.stage;
    if (crashed.mesh.phase !== 'ready') return;
    const crashedAt = cluster.world.time.elapsed;
    for (const { node, gaps } of this.listeners.filter(({ node }) => node.alive)) {
      const { peers, history } = node.mesh.components;
      const isLed = (name: string): boolean =>
        peers.find(history!.durable.replicasOf(name)[0])?.record.boot === crashed.mesh.boot;
      const channel = models.map(({ channel }) => channel.name).find((name) => name.startsWith(PREFIX) && isLed(name));
      if (channel === undefined) continue;
      const text = `the pattern subscriber on ${node.name} got no gap after the crash of the leader ${crashed.name}`;
      this.deadlines.expect({
        node,
        channel,
        isOpen: () => !this.drained.has(node) && !gaps.hasSince(channel, crashedAt),
        isPostponed: () => this.mayAwaitLeader(node),
        onOverdue: () => report('patterns get a gap', text, channel),
      });
    }
  }

  /** A node reports the gap when it learns of the next term, or later if a leader that was left out may return from a short pause. */
  private mayAwaitLeader({ mesh }: SimNode): boolean {
    const { placement } = mesh.components.needHistory().durable.cluster;
    const running = this.stage.cluster.storingNodes.map(({ nodeId }) => nodeId);
    return (
      placement?.definition.participants.length !== running.length ||
      !running.every((nodeId) => placement.hasParticipant(nodeId))
    );
  }

  convergenceBlocker(): string | null {
    for (const listener of this.listeners)
      for (const publication of listener.node.alive ? this.stage.workload.acknowledged : [])
        if (isMissing(publication, listener)) return describeMiss(publication, listener);
    return null;
  }
}
