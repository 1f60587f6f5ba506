/**
 * Holds the messages that arrive between a subscribe request and its reply, for protocols whose clients must see the reply first.
 * The publisher has already counted these messages as delivered.
 */
import { clientFields, recordDrop } from '../core/drop-reasons.js';
import type { Mesh as FullMesh } from '../core/mesh/mesh.js';
import { bytesOf, type Message, type Since, type SubscribeOutcome } from '../core/message.js';
import type { Log, Meter, PresenceIdentity, Subscriber } from '../core/ports.js';
import type { Placeholder } from '../core/routing/subscription-registry.js';

type Mesh = Pick<FullMesh, 'subscribe' | 'unsubscribe'>;
type Socket = Subscriber & {
  readonly isOpen: boolean;
  readonly remoteAddress: string;
  readonly user: string;
  readonly adapter: unknown;
};

/** Maximum number of bytes that a SubscribeBuffer holds for one client. */
const MAX_BYTES = 1_048_576;
/** Approximate memory overhead of one message. */
const MESSAGE_BYTES = 200;
const NONE: readonly Message[] = [];

const sizeOf = (message: Message): number => bytesOf(message) + MESSAGE_BYTES;

/** Messages in arrival order, grouped by subscription. All groups share one limit, in the unit that `cost` returns. */
export class PendingMessages {
  /** Null while nothing is held, which is nbuffered always. */
  private groups: Map<string, Message[]> | null = null;
  private total = 0;

  constructor(
    private readonly limit: number,
    private readonly cost: (message: Message) => number,
    private readonly recordDrop: (reason: string) => void,
  ) {}

  /** Returns false and records a drop if the message would exceed the limit. */
  hold(name: string, message: Message): boolean {
    const total = this.total + this.cost(message);
    if (total > this.limit) {
      this.recordDrop('subscribe_backlog');
      return false;
    }
    this.total = total;
    this.groups ??= new Map();
    const group = this.groups.get(name);
    if (group === undefined) this.groups.set(name, [message]);
    else group.push(message);
    return true;
  }

  /** Removes and returns the messages of one subscription. */
  release(name: string): readonly Message[] {
    const group = this.groups?.get(name);
    if (group === undefined) return NONE;
    this.groups?.delete(name);
    for (const message of group) this.total -= this.cost(message);
    if (this.total === 0) this.groups = null;
    return group;
  }
}

/** Subscribes in place of a gateway connection and holds its messages until the adapter calls `handOver`. */
export class SubscribeBuffer implements Placeholder {
  /** Empty, because connection lists show only the client itself. Presence shows it through `principal`. */
  readonly id = '';
  readonly acceptsPartialReplay = true;
  private pending: PendingMessages | null = null;

  constructor(
    private readonly socket: Socket,
    private readonly mesh: Mesh,
    private readonly deps: { readonly log: Log; readonly meter: Meter },
    readonly presenceOn?: (channel: string) => PresenceIdentity | undefined,
  ) {}

  get principal(): Subscriber {
    return this.socket;
  }

  /** Exposes the client, so that a gap on this placeholder is reported to it. */
  get adapter(): unknown {
    return this.socket.adapter;
  }

  get standsFor(): string {
    return this.socket.id;
  }

  get isOpen(): boolean {
    return this.socket.isOpen;
  }

  get maxSubscriptions(): number | undefined {
    return this.socket.maxSubscriptions;
  }

  hasRoom(): boolean {
    return this.socket.hasRoom?.() ?? true;
  }

  wants(): boolean {
    return this.socket.isOpen;
  }

  onMessage(message: Message): boolean {
    this.pending ??= new PendingMessages(MAX_BYTES, sizeOf, (reason) =>
      recordDrop(this.deps, reason, clientFields(this.socket)),
    );
    return this.pending.hold(message.channel, message);
  }

  /** Calls `done` once, possibly synchronously, when the subscription is active on all nodes or has failed. */
  subscribe(channel: string, since: Since | undefined, done: (outcome: SubscribeOutcome) => void): void {
    this.mesh.subscribe(this, channel, done, { since });
  }

  /** Unsubscribes and returns the buffered messages. A pending subscribe fails with `closed`. */
  leave(channel: string): readonly Message[] {
    this.mesh.unsubscribe(this, channel);
    return this.pending?.release(channel) ?? NONE;
  }

  /** Transfers an active subscription to the client. Returns the subscribe outcome and the buffered messages. */
  handOver(channel: string, confirmed: SubscribeOutcome): readonly [SubscribeOutcome, readonly Message[]] {
    let outcome = confirmed;
    const onSubscribed = (result: SubscribeOutcome): void => {
      if (!result.ok) outcome = result;
    };
    // No new confirmation is needed, because this node has stayed subscribed throughout.
    this.mesh.subscribe(this.socket, channel, onSubscribed, { allowDegraded: true });
    const buffered = this.leave(channel);
    return [rewindPosition(buffered, outcome), buffered];
  }
}

/** Rewinds the reported position to just before the first buffered message that has an offset. */
function rewindPosition(buffered: readonly Message[], outcome: SubscribeOutcome): SubscribeOutcome {
  const position = buffered.find((message) => message.position !== undefined)?.position;
  if (!outcome.ok || !outcome.history?.position || position === undefined) return outcome;
  const { epoch } = outcome.history.position;
  return { ...outcome, history: { ...outcome.history, position: { epoch, offset: position.offset - 1 } } };
}
