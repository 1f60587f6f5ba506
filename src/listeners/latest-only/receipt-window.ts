/**
 * Limits the bytes of latest-only messages that are in transit to one WebSocket client. The send buffer cannot show that
 * amount, because kernels and proxies buffer megabytes, so the client confirms its progress with pongs.
 *
 * A replay's window (core/clients/replay-window.ts) aims to keep the link busy. This one aims to keep the queue short, so
 * it is smaller, and it grows only as far as the client uses it.
 */
import { capacityOf } from '../../core/clients/replay-window.js';
import type { Cancel, Clock } from '../../core/ports.js';
import type { WriteBatcher } from '../write-batcher.js';

/** Two seconds at 32 kbit/s. */
const MIN_BYTES = 8192;
const MAX_BYTES = 4_194_304;
const TARGET_MS = 1000;
/** A ping follows this many bytes, or this fraction of the window if that is more. */
const PING_BYTES = 4096;
const PING_FRACTION = 1 / 8;
const MAX_RECEIPTS = 32;
/** A client counts as stalled if it has left a ping unanswered for this long. */
const STALLED_MS = 5000;
/** A client that has never answered a ping is not paced after this time, or it would never get its last message. */
const FIRST_PONG_TIMEOUT_MS = 10_000;

export interface PingLink {
  /** Sends a ping that carries `ReceiptWindow.requested`. It precedes the messages of the current tick. */
  sendPing(): void;
}

interface Receipt {
  /** The total number of bytes that were sent before the ping. It is also the receipt's ID. */
  readonly upTo: number;
  readonly bytesInTransit: number;
  readonly sentAt: number;
}

export class ReceiptWindow {
  /** The total numbers of bytes that a ping follows, that were sent, and that the client has received. */
  requested = 0;
  private sent = 0;
  private confirmed = 0;
  private size = MIN_BYTES;
  private receipts: Receipt[] = [];
  private isPingScheduled = false;
  /** Whether the client answers pings. It is `awaited` from the first ping until a pong or the timeout. */
  private pongs: 'unknown' | 'awaited' | 'yes' | 'no' = 'unknown';
  private cancelTimeout: Cancel | null = null;

  constructor(
    private readonly link: PingLink,
    private readonly deps: { readonly clock: Clock; readonly batcher: Pick<WriteBatcher, 'atEnd'> },
    private readonly onOpen: () => void,
  ) {}

  get isOpen(): boolean {
    return this.sent - this.confirmed < this.size;
  }

  get isStalled(): boolean {
    return this.receipts.length > 0 && this.deps.clock.now() - this.receipts[0].sentAt > STALLED_MS;
  }

  /** Counts bytes that are about to be sent. */
  charge(bytes: number): void {
    if (this.pongs === 'no') return;
    this.sent += bytes;
    this.schedulePing();
  }

  private schedulePing(): void {
    if (this.isPingScheduled || this.receipts.length >= MAX_RECEIPTS) return;
    if (this.sent - this.requested < Math.max(PING_BYTES, this.size * PING_FRACTION)) return;
    this.isPingScheduled = true;
    this.deps.batcher.atEnd(() => this.requestReceipt());
    if (this.pongs !== 'unknown') return;
    // This ping precedes the message, so that the time to download a large one does not count toward the timeout.
    this.pongs = 'awaited';
    this.link.sendPing();
    this.cancelTimeout = this.deps.clock.after(FIRST_PONG_TIMEOUT_MS, () => this.stopPacing());
  }

  private requestReceipt(): void {
    const { sent } = this;
    this.isPingScheduled = false;
    this.requested = sent;
    this.receipts.push({ upTo: sent, bytesInTransit: sent - this.confirmed, sentAt: this.deps.clock.now() });
    this.link.sendPing();
  }

  private stopPacing(): void {
    this.pongs = 'no';
    this.confirmed = this.requested = this.sent;
    this.receipts = [];
    this.onOpen();
  }

  /** Handles a pong, which also covers the earlier pings. Returns false if it confirms nothing new. */
  confirm(id: number): boolean {
    this.pongs = 'yes';
    this.cancelTimeout?.();
    this.cancelTimeout = null;
    const receipt = this.receipts.splice(0, this.receipts.findIndex(({ upTo }) => upTo === id) + 1).at(-1);
    if (receipt === undefined) return false;
    this.confirmed = id;
    const capacity = capacityOf(receipt.bytesInTransit, this.deps.clock.now() - receipt.sentAt, TARGET_MS);
    this.size = Math.min(MAX_BYTES, Math.max(MIN_BYTES, capacity));
    // A smaller window may be full of bytes that no ping follows.
    this.schedulePing();
    this.onOpen();
    return true;
  }
}
