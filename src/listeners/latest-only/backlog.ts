/**
 * The latest-only messages that wait for one slow client: at most one for each channel of each subscription. The channels
 * take turns, so a busy one cannot starve the others.
 */
import { isPatternName } from '../../core/channels/pattern.js';
import { frameBytesOf } from '../../core/clients/replay-window.js';
import { pollSendBuffer } from '../../core/clients/send-buffer-poll.js';
import { bytesOf, type Message, replacing } from '../../core/message/message.js';
import type { Cancel } from '../../core/ports.js';
import { SetQueue } from '../../core/util/set-queue.js';
import type { BufferedConnection } from '../../flow-control/outbound-budget.js';
import { retainedBytes } from '../../runtime/retained.js';
import type { ClientBacklog } from '../client-connection.js';
import { WebSocketConnection } from '../websocket/connection.js';
import type { Client } from './audience.js';
import type { BacklogMemory } from './backlog-memory.js';
import type { IntervalTimers } from './interval-timers.js';
import { ReceiptWindow } from './receipt-window.js';

/** The approximate memory of a slot with its message or its timer, apart from the payload. */
const SLOT_BYTES = 500;

export interface BacklogHost {
  readonly timers: IntervalTimers;
  /** The backlogs that have slots. */
  readonly backlogs: Set<Backlog>;
  readonly memory: BacklogMemory;
  sendTo(client: Client, name: string, message: Message): void;
  /** Returns true if the end of the running interval will bring the client a message of the channel. */
  hasWaiting(client: Client, name: string, channel: string): boolean;
  countSkipped(count: number): void;
}

/**
 * One channel of one subscription. A slot is either in the queue, or is resting for one interval after it was sent,
 * because that send did not coincide with the intervals of the other clients.
 */
interface Slot {
  readonly name: string;
  readonly channel: string;
  readonly intervalMs: number;
  message: Message | null;
  cancelRest?: Cancel;
}

const keyOf = (name: string, channel: string): string => (name === channel ? name : `${name} ${channel}`);

let lastRetained: { readonly original: Message; readonly copy: Message } | null = null;

/** Returns a message that keeps no larger buffer in memory. Consecutive calls share one copy. */
export function retainedMessage(message: Message): Message {
  if (lastRetained?.original === message) return lastRetained.copy;
  const data = retainedBytes(message.data);
  if (data === message.data) return message;
  lastRetained = { original: message, copy: { ...message, data } };
  return lastRetained.copy;
}

export class Backlog implements ClientBacklog, BufferedConnection {
  /** Null if the transport has no pings. */
  private readonly window: ReceiptWindow | null = null;
  /** Null while the client keeps up, to save memory. */
  private waiting: { readonly slots: Map<string, Slot>; readonly queue: SetQueue<Slot> } | null = null;
  private isPolling = false;

  constructor(
    private readonly client: Client,
    private readonly host: BacklogHost,
  ) {
    if (!(client instanceof WebSocketConnection)) return;
    this.window = new ReceiptWindow(client, client.shared, () => this.drain());
    client.latestWindow = this.window;
  }

  /** Returns false if the node cannot tell when the client is slow. Only the interval then limits its messages. */
  static isUsefulFor(client: Client): boolean {
    return client instanceof WebSocketConnection || client.dropsMessages;
  }

  /** With `slowConsumerPolicy: drop`, a message also waits for the send buffer, which could drop the last one. */
  private get isBufferFull(): boolean {
    const { client } = this;
    return client.dropsMessages && !client.hasRoom(client.shared.maxBufferedBytes / 2);
  }

  private get isReady(): boolean {
    return this.window?.isOpen !== false && !this.isBufferFull;
  }

  admit(name: string, message: Message, intervalMs: number): boolean {
    const { waiting } = this;
    const isNext = waiting === null || (waiting.queue.size === 0 && !waiting.slots.has(keyOf(name, message.channel)));
    if (!isNext || !this.isReady) {
      this.store(name, retainedMessage(message), intervalMs);
      return false;
    }
    this.charge(name, message);
    return true;
  }

  private charge(name: string, message: Message): void {
    const { client, window } = this;
    // The result of `on_publish` can be much larger than the message.
    const formatted = client.usesPublishHook(name) ? client.shared.publishHook.published(message) : null;
    window?.charge(frameBytesOf(formatted ?? message));
  }

  private store(name: string, message: Message, intervalMs: number): void {
    if (this.waiting === null) {
      this.waiting = { slots: new Map(), queue: new SetQueue() };
      this.host.backlogs.add(this);
    }
    const { slots, queue } = this.waiting;
    const key = keyOf(name, message.channel);
    const slot = slots.get(key) ?? { name, channel: message.channel, intervalMs, message: null };
    if (!slots.has(key)) {
      slots.set(key, slot);
      queue.add(slot);
      this.host.memory.addSlot(slot.channel);
    }
    if (slot.message !== null) this.host.countSkipped(1);
    slot.message = replacing(slot.message, message);
    this.drain();
    this.client.shared.outboundBudget.recordWrite(SLOT_BYTES + bytesOf(message));
    this.host.memory.enforce();
  }

  private drain(): void {
    while (this.waiting?.queue.size && this.isReady) {
      const slot = this.waiting.queue.shift()!;
      const message = slot.message!;
      slot.message = null;
      if (slot.intervalMs === 0) this.remove(slot);
      else slot.cancelRest = this.host.timers.after(slot.intervalMs, () => this.endRest(slot));
      this.send(slot.name, message);
    }
    if (this.isPolling || !this.waiting?.queue.size || !this.isBufferFull) return;
    this.isPolling = true;
    const resume = (): void => {
      this.isPolling = false;
      this.drain();
    };
    pollSendBuffer(this.client.shared.clock, () => !this.isBufferFull, resume);
  }

  private send(name: string, message: Message): void {
    if (!this.client.isOpen) return;
    this.charge(name, message);
    this.host.sendTo(this.client, name, message);
  }

  private endRest(slot: Slot): void {
    const { name, channel, message } = slot;
    slot.cancelRest = undefined;
    if (message === null) return this.remove(slot);
    // Waiting for the newer message returns the client to the shared intervals, which are cheaper.
    if (!message.announcesEpoch && this.host.hasWaiting(this.client, name, channel)) {
      this.host.countSkipped(1);
      return this.remove(slot);
    }
    this.waiting!.queue.add(slot);
    this.drain();
  }

  private remove(slot: Slot): void {
    const { slots, queue } = this.waiting!;
    slot.cancelRest?.();
    queue.delete(slot);
    slots.delete(keyOf(slot.name, slot.channel));
    this.host.memory.removeSlot(slot.channel);
    if (slots.size > 0) return;
    this.waiting = null;
    this.host.backlogs.delete(this);
  }

  flush(name?: string): void {
    const slots = this.waiting?.slots;
    if (slots === undefined) return;
    const ofChannel = name === undefined || isPatternName(name) ? null : [slots.get(name) ?? []].flat();
    const selected = ofChannel ?? [...slots.values()].filter((slot) => name === undefined || slot.name === name);
    for (const slot of selected) this.remove(slot);
    for (const slot of selected) if (slot.message !== null) this.send(slot.name, slot.message);
  }

  get socketBufferedBytes(): number {
    let sum = 0;
    for (const { message } of this.waiting?.slots.values() ?? []) sum += SLOT_BYTES + (message?.headers?.length ?? 0);
    return sum;
  }

  get sharedBuffers(): readonly Uint8Array[] {
    return [...(this.waiting?.slots.values() ?? [])].flatMap(({ message }) => (message === null ? [] : [message.data]));
  }

  get slotCount(): number {
    return this.waiting?.slots.size ?? 0;
  }

  /** A burst also creates slots for a client that keeps up. Such a client gets its messages early, and stays connected. */
  freeSlots(): void {
    const { client } = this;
    const { batcher, maxBufferedBytes } = client.shared;
    const hasRoom = (): boolean => client.hasRoom(maxBufferedBytes / 2);
    if (this.window?.isStalled) return this.closeForMemory();
    batcher.flush();
    for (const slot of this.waiting?.slots.values() ?? []) {
      if (!hasRoom()) return this.closeForMemory();
      this.remove(slot);
      if (slot.message !== null) this.send(slot.name, slot.message);
      if (!hasRoom()) batcher.flush();
    }
  }

  private closeForMemory(): void {
    this.client.markSlow('latest_only_memory');
    this.evict();
  }

  evict(): void {
    this.client.evict();
    this.flush();
  }
}
