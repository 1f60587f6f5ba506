/** Subscribes to a pattern on each node. A subscriber must receive each acknowledged message in order, or a gap. */

import { patternName } from '../../../core/channels/pattern.js';
import type { Message } from '../../../core/message/message.js';
import { PatternOrder } from '../../oracle/pattern-order.js';
import type { SimNode } from '../../world/sim-node.js';
import type { ConsumerStage } from './consumer-clients.js';
import { idOf } from './workload.js';

const PREFIX = 'd';

interface Listener {
  readonly node: SimNode;
  readonly received: Set<number>;
  /** The time of the confirmation or of the last gap. */
  completeSince: number;
}

export class PatternListeners {
  private readonly listeners: Listener[] = [];

  constructor(private readonly stage: ConsumerStage) {}

  /** Must be called in a turn of the node. */
  subscribe(node: SimNode): void {
    const { cluster, workload } = this.stage;
    if (!cluster.nodes.includes(node) || !workload.isInCluster(node)) return;
    const listener: Listener = { node, received: new Set(), completeSince: 0 };
    const orders = new Map<string, PatternOrder>();
    /** The channels that have had no gap since their last message. */
    const continuous = new Set<string>();
    /** The channels for which a gap was reported. Null stands for all channels. */
    const gaps = new Set<string | null>();
    const restart = (channel: string | null): void => {
      listener.completeSince = cluster.world.time.elapsed;
      if (channel === null) continuous.clear();
      else continuous.delete(channel);
    };
    const onMessage = ({ channel, data, position }: Message): boolean => {
      const order = orders.get(channel) ?? new PatternOrder();
      const hadGap = orders.has(channel) ? !continuous.has(channel) : gaps.has(channel) || gaps.has(null);
      const problem = position && order.receive(position, { hadGap });
      if (problem) this.stage.report('order of patterns', `the pattern subscriber on ${node.name} ${problem}`, channel);
      orders.set(channel, order);
      continuous.add(channel);
      listener.received.add(idOf(data));
      cluster.count('messages received through a pattern');
      return true;
    };
    const gap = (channel: string | null): void => {
      gaps.add(channel);
      restart(channel);
    };
    node.mesh.subscriptions.subscribe({ id: node.name, onMessage, gap }, patternName(`${PREFIX}*.*`), ({ ok }) => {
      restart(null);
      if (ok) this.listeners.push(listener);
    });
  }

  convergenceBlocker(): string | null {
    for (const { node, received, completeSince } of this.listeners)
      for (const { id, channel, requestedAt } of node.alive ? this.stage.workload.acknowledged : [])
        if (channel.name.startsWith(PREFIX) && requestedAt > completeSince && !received.has(id))
          return `the pattern subscriber on ${node.name} has received neither #${id} nor a gap`;
    return null;
  }
}
