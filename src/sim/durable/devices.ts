/** A device that subscribes with a consumer, each time on another node. */

import type { Message, Position, SubscribeOutcome } from '../../core/message.js';
import type { ReplaySubscriber } from '../../core/ports.js';
import type { SimNode } from '../world/sim-node.js';
import type { ConsumerClients } from './consumer-clients.js';
import type { ConsumerModel } from './consumer-model.js';

export class Device {
  private subscriptions = 0;

  constructor(
    private readonly clients: ConsumerClients,
    private readonly model: ConsumerModel,
  ) {}

  /** The device does not close its earlier subscription, so the cluster must replace it. */
  subscribe(node: SimNode): void {
    const clients = this.clients;
    const model = this.model;
    const { mesh } = node;
    const channel = model.log.channel.name;
    const requestedAt = clients.now;
    let previous: number | null = null;
    let isAfterGap = false;
    const acknowledge = (position: Position): void => {
      const offsets = Array.from({ length: position.offset }, (_, i) => i + 1);
      const confirm = model.acknowledge(position, offsets);
      mesh.consumers.subscriptions.acknowledge(subscriber, channel, position, (outcome) => {
        clients.note(node, model, () => `acknowledges up to ${position.offset}: ${JSON.stringify(outcome)}`);
        if (!outcome.ok) return;
        confirm();
        clients.count('acknowledgements confirmed');
      });
    };
    const receive = (message: Message): boolean => {
      const position = message.position!;
      clients.note(node, model, () => `receives offset ${position.offset}`);
      if (!isAfterGap) model.checkContinues(previous, position);
      model.delivered(message, requestedAt);
      if (isAfterGap) model.sawGap();
      previous = position.offset;
      isAfterGap = false;
      if (clients.isDraining || clients.random.chance(0.4)) acknowledge(position);
      return true;
    };
    const replay = (messages: readonly Message[]): void => messages.forEach(receive);
    const id = `${model.name} ${channel} ${++this.subscriptions}`;
    const subscriber: ReplaySubscriber = { id, onMessage: receive, replay };
    const notify = (event: string): void => {
      clients.note(node, model, () => `is notified: ${event}`);
      clients.count(`consumer subscriptions notified: ${event}`);
      isAfterGap ||= event === 'gap';
      if (event === 'gap') model.sawGap();
    };
    const done = (outcome: SubscribeOutcome): void => replay(outcome.ok ? outcome.history!.replay : []);
    mesh.subscribe(subscriber, channel, done, { consumer: { name: model.name, user: 'u1', notify } });
  }
}
