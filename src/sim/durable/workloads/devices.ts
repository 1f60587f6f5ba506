/** A device that subscribes with a consumer, each time on another node. Some devices share it among their tabs. */

import { MIN_WINDOW_BYTES, ReplayWindow } from '../../../core/clients/replay-window.js';
import type { Message, Position, SubscribeOutcome } from '../../../core/message/message.js';
import type { ReplaySubscriber } from '../../../core/ports.js';
import type { SimNode } from '../../world/sim-node.js';
import type { ConsumerModel } from '../oracle/consumer-model.js';
import type { ConsumerClients } from './consumer-clients.js';

const MAX_TABS = 3;
const RECEIPT_MS = 40;

/** Returns the flow control of a connection whose link is already filled by other channels. */
function slowLink({ clock }: SimNode): Pick<ReplaySubscriber, 'hasRoom' | 'replayWindow'> {
  const requestReceipt = (id: number): void => void clock.after(RECEIPT_MS, () => replayWindow.confirm(id));
  const replayWindow = new ReplayWindow(clock, { requestReceipt });
  replayWindow.charge(MIN_WINDOW_BYTES);
  const drainsAt = clock.now() + RECEIPT_MS;
  return { replayWindow, hasRoom: () => clock.now() >= drainsAt };
}

/** A confirmed subscription that has not ended. */
interface Tab {
  readonly node: SimNode;
  readonly subscriber: ReplaySubscriber;
  /** The last message that it has received, or the end of the channel when it was confirmed. */
  position: Position;
}

export class Device {
  private readonly isShared: boolean;
  private tabs: Tab[] = [];
  /** The position of the tab that was closed last. Every second subscribe continues from it. */
  private closedAt: Position | undefined;
  /** The position of the last message that any tab has received. */
  private received: Position | undefined;
  /** The value of `received` at the last restore. Each subscribe passes it until one succeeds. */
  private beforeRestore: Position | undefined;
  private subscriptions = 0;
  /** The offset in the last acknowledgement notice that each subscriber has received. */
  private readonly notices = new WeakMap<ReplaySubscriber, number>();

  constructor(
    private readonly clients: ConsumerClients,
    private readonly model: ConsumerModel,
    private readonly hasAcks: boolean,
  ) {
    this.isShared = clients.random.chance(0.5);
  }

  /** Without `shared`, the device does not close its earlier subscription, so the cluster must replace it. */
  subscribe(node: SimNode): void {
    const { clients, model } = this;
    const { mesh } = node;
    const channel = model.log.channel.name;
    const requestedAt = clients.now;
    const beforeRestore = this.beforeRestore;
    const since = beforeRestore ?? (this.subscriptions % 2 === 0 ? this.closedAt : undefined);
    let previous: number | null = null;
    let isAfterGap = false;
    let tab: Tab | null = null;
    const acknowledge = (position: Position): void => {
      const offsets = Array.from({ length: position.offset }, (_, i) => i + 1);
      const confirm = model.acknowledge(position, offsets);
      mesh.subscriptions.acknowledge(subscriber, channel, position, (outcome) => {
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
      if (!isAfterGap && previous === null) this.checkResumes(since, position.offset - 1);
      const isMissed = since !== undefined && position.offset > since.offset;
      model.delivered(message, isMissed ? Number.NEGATIVE_INFINITY : requestedAt, requestedAt);
      if (isAfterGap) model.sawGap();
      previous = position.offset;
      this.received = position;
      if (tab !== null) tab.position = position;
      isAfterGap = false;
      if (clients.isDraining || clients.random.chance(0.4)) acknowledge(position);
      return true;
    };
    const replay = (messages: readonly Message[]): void => messages.forEach(receive);
    const id = `${model.name} ${channel} ${++this.subscriptions}`;
    const subscriber: ReplaySubscriber = {
      id,
      onMessage: receive,
      replay,
      ...(this.subscriptions % 3 === 0 && slowLink(node)),
    };
    const notify = (event: string): void => {
      clients.note(node, model, () => `is notified: ${event}`);
      clients.count(`consumer subscriptions notified: ${event}`);
      isAfterGap ||= event === 'gap';
      if (event === 'gap') model.sawGap();
      else if (tab !== null) this.ended(tab, event);
    };
    const done = (outcome: SubscribeOutcome): void => {
      if (!outcome.ok) return;
      if (beforeRestore !== undefined) this.returnedAfterRestore(beforeRestore, outcome.history!.recovered!);
      replay(outcome.history!.replay);
      if (!isAfterGap && previous === null) this.checkResumes(since, outcome.history!.position!.offset);
      if (this.isShared) tab = this.opened({ node, subscriber, position: outcome.history!.position! });
    };
    mesh.subscriptions.subscribe(subscriber, channel, done, {
      since,
      consumer: {
        name: model.name,
        user: 'u1',
        shared: this.isShared,
        notify,
        onAdvance: this.noticeHandler(subscriber),
      },
    });
  }

  restored(): void {
    this.beforeRestore = this.received;
  }

  /** A recovery claims that the position is still in the history, so the model checks it like the position of a message. */
  private returnedAfterRestore(since: Position, recovered: boolean): void {
    this.beforeRestore = undefined;
    this.clients.count(`consumers ${recovered ? 'recovered' : 'notified of a gap'} after a restore`);
    if (recovered) this.model.log.seePosition(since);
  }

  private noticeHandler(subscriber: ReplaySubscriber): ((position: Position) => void) | undefined {
    if (!this.hasAcks || !this.isShared) return undefined;
    return (position) => {
      this.clients.count('acknowledgement notices');
      this.model.advanced(position);
      this.notices.set(subscriber, position.offset);
    };
  }

  /** Checks a subscription that continues after `offset` without a gap. */
  private checkResumes(since: Position | undefined, offset: number): void {
    if (since === undefined || offset <= since.offset) return;
    const text = `a tab returned at offset ${since.offset} and continued after ${offset} without a gap`;
    this.clients.stage.report('shared subscriptions receive every message', text, this.model.log.channel.name);
  }

  private opened(tab: Tab): Tab {
    const { time } = this.clients.stage.cluster.world;
    this.clients.count('shared subscriptions');
    this.tabs = [...this.tabs.filter(({ node }) => node.alive), tab];
    for (const { node, subscriber, position } of this.tabs.splice(0, this.tabs.length - MAX_TABS)) {
      this.closedAt = position;
      time.at(time.now, node, () => node.mesh.subscriptions.unsubscribeAll(subscriber));
    }
    return tab;
  }

  private ended(tab: Tab, why: string): void {
    const { cluster, report } = this.clients.stage;
    const channel = this.model.log.channel.name;
    this.tabs = this.tabs.filter((other) => other !== tab);
    if (why !== 'interrupted' && !cluster.rosters.mayReset(channel))
      report('shared subscriptions receive every message', `a tab on ${tab.node.name} was ended: ${why}`, channel);
  }

  /** Returns null if every shared subscription has received the last message of the channel, otherwise the reason. */
  convergenceBlocker(): string | null {
    const { log } = this.model;
    // No client has seen a position of a channel that never got a message, so the model has no history for it.
    if (log.current === null && log.highestWritten === 0) return null;
    const late = this.tabs.find(
      ({ node, position }) => node.alive && (log.logOf(position) !== log.current || position.offset < log.current.head),
    );
    if (late) return `a tab on ${late.node.name} is at offset ${late.position.offset} of ${log.channel.name}`;
    // The last message is published after the faults, so no failure can lose the notice of its acknowledgement.
    const unaware =
      this.hasAcks &&
      this.tabs.find(
        ({ node, subscriber, position }) =>
          node.alive && this.model.isConfirmed(position) && this.notices.get(subscriber) !== position.offset,
      );
    return unaware
      ? `a tab on ${unaware.node.name} has no notice of the last acknowledgement in ${log.channel.name}`
      : null;
  }
}
