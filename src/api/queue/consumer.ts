/** The queue's per-consumer state and event encoding. queue.ts assigns values to consumers. */

/** A backend connection, or another worker that consumes on behalf of its connections. */
export interface Consumer {
  /** Returns the size of the consumer's send buffer. */
  buffered(): number;
  /** Writes events in order. The write cannot fail, because the queue calls this only when the send buffer is empty. */
  writeEvents(events: readonly string[]): void;
  /** Returns the text that `writeEvents` sends for an event, if it differs from the stored one. */
  encodeEvent?(event: string): string;
  /** Present if the consumer is another worker, which passes the values on to its own consumers (worker-sharing.ts). */
  borrow?(values: readonly Value[]): void;
}

/** The closing text of every encoded event. CONNMIX clients expect a null ID in events. */
export const EVENT_END = '},"id":null}';

/** A value that is lent to another worker. */
export interface Value {
  readonly number: number;
  readonly event: string;
  readonly again: boolean;
}

export interface Item {
  readonly topic: string;
  /** The encoded event, without an acknowledgment number. */
  readonly event: string;
  readonly at: number;
  /** True if the value was delivered before and may already have been processed. */
  again: boolean;
  /** Called once, when the value has been consumed. */
  readonly done: () => void;
  /** Set if the value was borrowed from another worker. */
  readonly lender?: Lender;
}

/** Reports to the lending worker that a value was consumed or is being returned. */
export interface Lender {
  done(): void;
  back(again: boolean): void;
}

export interface ConsumerState {
  readonly consumer: Consumer;
  /** The topics being consumed. Empty after the consumer cancels; the state is kept until no values are outstanding. */
  topics: readonly string[];
  /** Maximum number of unacknowledged values, or 0 if the consumer does not use acknowledgments. */
  window: number;
  /** Delivered values that await acknowledgment, keyed by acknowledgment number, oldest first. */
  readonly unacknowledged: Map<number, Item>;
  /** Values that need no acknowledgment but may still be in the send buffer, oldest first. */
  unsent: Item[];
}

/** A value with its acknowledgment number, which is null if the consumer does not use acknowledgments. */
export interface NumberedItem {
  readonly item: Item;
  readonly number: number | null;
}

export function write({ consumer }: ConsumerState, items: readonly NumberedItem[]): void {
  if (consumer.borrow === undefined) consumer.writeEvents(items.map(eventOf));
  else
    consumer.borrow(items.map(({ item, number }) => ({ number: number ?? 0, event: item.event, again: item.again })));
}

function eventOf({ item, number }: NumberedItem): string {
  if (number === null) return item.event;
  return `${item.event.slice(0, -EVENT_END.length)},"q":${number}${item.again ? ',"r":true' : ''}${EVENT_END}`;
}

/** Acknowledges a value. Returns false if the consumer does not hold it. */
export function acknowledged(state: ConsumerState | undefined, number: number): boolean {
  const item = state?.unacknowledged.get(number);
  if (item === undefined) return false;
  item.done();
  return state!.unacknowledged.delete(number);
}

export const isLocal = ({ consumer }: ConsumerState): boolean => consumer.borrow === undefined;

export const hasRoom = ({ window, unacknowledged }: ConsumerState): boolean =>
  window === 0 || unacknowledged.size < window;

export const isReady = (state: ConsumerState): boolean =>
  state.unsent.length === 0 && state.consumer.buffered() === 0 && hasRoom(state);

/** Marks the values that have left the send buffer as consumed. */
export function trimUnsent(state: ConsumerState): void {
  let left = state.consumer.buffered();
  let keep = state.unsent.length;
  while (keep > 0 && left > 0) {
    const { event } = state.unsent[--keep];
    left -= frameBytes(state.consumer.encodeEvent?.(event) ?? event);
  }
  for (let i = 0; i < keep; i++) state.unsent[i].done();
  state.unsent = state.unsent.slice(keep);
}

/** Returns the size of a server's WebSocket text frame (RFC 6455, 5.2). */
function frameBytes(text: string): number {
  const bytes = Buffer.byteLength(text);
  return bytes + (bytes < 126 ? 2 : bytes < 65536 ? 4 : 10);
}

/** The largest allowed acknowledgment window. */
export const MAX_WINDOW = 10_000;
const MAX_TOPIC_BYTES = 255;

export function validateTopic(topic: unknown): string | null {
  if (typeof topic !== 'string' || topic === '') return 'a topic must be a non-empty string';
  // Topics that differ only in unpaired surrogates would share one metric label.
  if (!topic.isWellFormed()) return 'a topic must not contain an unpaired surrogate';
  return Buffer.byteLength(topic) > MAX_TOPIC_BYTES ? `a topic must not exceed ${MAX_TOPIC_BYTES} bytes` : null;
}
