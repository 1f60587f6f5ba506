/** A consumer of the queue as the queue keeps it: what it has, what it may take, and what is written to it. queue.ts decides who gets what. */

/** A back end's connection, or another node of this machine on behalf of its own, as the queue uses it. */
export interface Consumer {
  /** Bytes written to it that the operating system has not taken yet. */
  buffered(): number;
  /** Writes events, in order. Never refuses: the queue writes only while nothing is buffered. */
  writeEvents(events: readonly string[]): void;
  /** Another node: takes values as they are instead, to hand them to its own consumers (worker-sharing.ts). */
  borrow?(values: readonly Value[]): void;
}

/** How every event ends. Clients of CONNMIX find an id of null in events, which answer no request. */
export const EVENT_END = '},"id":null}';

/** A value on its way to another node. */
export interface Value {
  readonly number: number;
  readonly event: string;
  readonly again: boolean;
}

export interface Item {
  readonly topic: string;
  /** The event for a consumer that does not acknowledge. */
  readonly event: string;
  readonly at: number;
  /** Somebody got it before, and may have dealt with it. */
  again: boolean;
  /** Called once, when somebody is done with it. */
  readonly done: () => void;
  /** Another node's, which is told of that as well, and when nobody here is left to take it. */
  readonly lender?: Lender;
}

/** Where a borrowed value came from. */
export interface Lender {
  done(): void;
  back(again: boolean): void;
}

export interface ConsumerState {
  readonly consumer: Consumer;
  /** None once it has stopped; it is remembered until it is done with what it has. */
  topics: readonly string[];
  /** Values that it may have and not acknowledge; 0 when it does not acknowledge any. */
  window: number;
  /** By the number that it acknowledges, oldest first. */
  readonly unacknowledged: Map<number, Item>;
  /** Written without a number, but perhaps still in the connection's buffer; oldest first. */
  unsent: Item[];
}

/** A value with the number that its consumer acknowledges; null for one that does not. */
export interface NumberedItem {
  readonly item: Item;
  readonly number: number | null;
}

export function write({ consumer }: ConsumerState, given: readonly NumberedItem[]): void {
  if (consumer.borrow === undefined) consumer.writeEvents(given.map(eventOf));
  else
    consumer.borrow(given.map(({ item, number }) => ({ number: number ?? 0, event: item.event, again: item.again })));
}

function eventOf({ item, number }: NumberedItem): string {
  if (number === null) return item.event;
  return `${item.event.slice(0, -EVENT_END.length)},"q":${number}${item.again ? ',"r":true' : ''}${EVENT_END}`;
}

/** True when the consumer had it. */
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

/** Forgets the written values that the operating system has by now: all but the last `buffered` bytes. */
export function trimUnsent(state: ConsumerState): void {
  let left = state.consumer.buffered();
  let keep = state.unsent.length;
  while (keep > 0 && left > 0) left -= frameBytes(state.unsent[--keep].event);
  for (let i = 0; i < keep; i++) state.unsent[i].done();
  state.unsent = state.unsent.slice(keep);
}

/** Bytes of a WebSocket text frame from a server (RFC 6455, 5.2). */
function frameBytes(text: string): number {
  const bytes = Buffer.byteLength(text);
  return bytes + (bytes < 126 ? 2 : bytes < 65536 ? 4 : 10);
}

/** Values that a consumer may have and not acknowledge. */
export const MAX_WINDOW = 10_000;

/** Null as well: some languages write what is left out so. */
export const isWindow = (window: unknown): window is number | null | undefined =>
  window === undefined ||
  window === null ||
  (typeof window === 'number' && Number.isInteger(window) && window >= 1 && window <= MAX_WINDOW);
