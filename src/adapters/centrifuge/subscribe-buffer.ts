/**
 * Stands for a client on the channels that it has asked for, until it is answered. Clients of this protocol pass over what comes before
 * the answer to their subscribe, or to their connect, so what is published meanwhile, and counted as delivered, is kept for them.
 */
import { clientFields, recordDrop } from '../../core/drop-reasons.js';
import { bytesOf, type Message, type Since, type SubscribeOutcome } from '../../core/message.js';
import type { Log, Meter, PresenceIdentity, Subscriber } from '../../core/ports.js';
import type { Placeholder } from '../../core/routing/subscription-registry.js';
import type { Mesh, Socket } from './deps.js';

/** So much may be kept for one client. */
const MOST_BYTES = 1_048_576;
/** What a message takes beside its data, about. */
const MESSAGE_BYTES = 200;
const NONE: readonly Message[] = [];

export class SubscribeBuffer implements Placeholder {
  /** Empty, because connection lists show only the client itself. Presence shows it through `principal`. */
  readonly id = '';
  readonly acceptsPartialReplay = true;
  /** By channel; null while nothing is kept, which is nearly always. */
  private early: Map<string, Message[]> | null = null;
  private bytes = 0;

  constructor(
    private readonly socket: Socket,
    private readonly mesh: Mesh,
    private readonly tell: { readonly log: Log; readonly meter: Meter },
    readonly presenceOn?: (channel: string) => PresenceIdentity | undefined,
  ) {}

  get principal(): Subscriber {
    return this.socket;
  }

  /** What is missed here its client has missed. */
  get door(): unknown {
    return this.socket.door;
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
    const bytes = bytesOf(message) + MESSAGE_BYTES;
    if (this.bytes + bytes > MOST_BYTES) {
      recordDrop(this.tell, 'subscribe_backlog', clientFields(this.socket));
      return false;
    }
    this.bytes += bytes;
    this.early ??= new Map();
    const before = this.early.get(message.channel);
    if (before === undefined) this.early.set(message.channel, [message]);
    else before.push(message);
    return true;
  }

  /** `done` is called once, perhaps at once, when the whole mesh knows, or why not. */
  subscribe(channel: string, since: Since | undefined, done: (outcome: SubscribeOutcome) => void): void {
    this.mesh.subscribe(this, channel, done, { since });
  }

  /** Returns what came. A subscribe that still waits ends with `closed`. */
  leave(channel: string): readonly Message[] {
    this.mesh.unsubscribe(this, channel);
    return this.forget(channel);
  }

  /** Gives the client the place on a channel that the mesh knows of. Returns how that one began, and what came before. */
  handOver(channel: string, known: SubscribeOutcome): readonly [SubscribeOutcome, readonly Message[]] {
    let outcome = known;
    const joined = (now: SubscribeOutcome): void => {
      if (!now.ok) outcome = now;
    };
    // Whether the mesh answers again does not matter: nobody has left the channel in between.
    this.mesh.subscribe(this.socket, channel, joined, { allowDegraded: true });
    const early = this.leave(channel);
    return [before(early, outcome), early];
  }

  private forget(channel: string): readonly Message[] {
    const early = this.early?.get(channel);
    if (early === undefined) return NONE;
    this.early?.delete(channel);
    for (const message of early) this.bytes -= bytesOf(message) + MESSAGE_BYTES;
    if (this.bytes === 0) this.early = null;
    return early;
  }
}

/** On a channel with history the client is told where it stood before those messages; not all of them need be kept there. */
function before(early: readonly Message[], outcome: SubscribeOutcome): SubscribeOutcome {
  const position = early.find((message) => message.position !== undefined)?.position;
  if (!outcome.ok || !outcome.history?.position || position === undefined) return outcome;
  const { epoch } = outcome.history.position;
  return { ...outcome, history: { ...outcome.history, position: { epoch, offset: position.offset - 1 } } };
}
