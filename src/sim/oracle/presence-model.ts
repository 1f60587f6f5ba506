/**
 * The oracle's book of presence (docs/history.md "What the simulator checks"): whoever has a list and hears every change knows who is there,
 * and so does the world outside, which is told of each change once.
 */
import type { PresenceOutcome } from '../../core/message.js';
import type { PresenceEvent } from '../../core/presence/entry-codec.js';
import type { SimNode } from '../world/sim-node.js';
import type { DeliveryModel } from './delivery-model.js';

export interface Member {
  readonly client: string;
  readonly user: string;
  readonly info: string;
}

interface Telling {
  readonly node: SimNode;
  /** Virtual time at which the hook had dealt with it; null before. */
  doneAt: number | null;
}

/** How far a sequencer has told the world is known to its keepers after so long, or it is gone. */
const KNOWN_MS = 2000;

export class PresenceLedger {
  /** By id of the event, with the channel. */
  private readonly tellings = new Map<string, Telling>();
  /** Processes that ended, and until when all others heard what they said. */
  private readonly heardUntil = new Map<SimNode, number>();
  /** Who is where, as the world outside makes it of what it is told. */
  readonly outside = new Map<string, Map<string, Member>>();
  /** Who could not go on from a list, because the stream had not come to where that was. */
  readonly unreached: string[] = [];
  /** Confirmed subscribers that a query omitted. */
  readonly unlisted: { readonly text: string; readonly channel: string }[] = [];
  /** The number of processes that crashed or were stopped. */
  get endedCount(): number {
    return this.heardUntil.size;
  }
  /** What was told again though another node had told it long ago. */
  readonly again: string[] = [];

  constructor(
    private readonly ledger: DeliveryModel,
    private readonly now: () => number,
  ) {}

  listed(who: string, channel: string, { members, clients, users, complete }: PresenceOutcome & { ok: true }): void {
    const different = new Set(members.map(({ user }) => user)).size;
    if (complete && (members.length !== clients || different !== users))
      this.ledger.breach('counts are true', `${who} got ${members.length} members and was told ${clients}`, channel);
  }

  /** A change comes to somebody who has a list. */
  heard(who: string, members: Map<string, Member>, event: PresenceEvent): void {
    const { channel, id, client, clients } = event;
    if (members.has(client) === (event.event === 'join'))
      this.ledger.breach(
        'changes neither miss nor double',
        `${who} hears ${event.event} of ${client} at ${id}`,
        channel,
      );
    apply(members, event);
    if (members.size !== clients)
      this.ledger.breach('counts are true', `${who} knows of ${members.size}, ${id} says ${clients}`, channel);
  }

  /** A process ended. Who stood still just then may never get what it had said meanwhile. */
  ended(node: SimNode, others: readonly SimNode[]): void {
    const now = this.now();
    const heard = others.map(({ stalledFrom, stalledUntil }) => (stalledUntil > now ? stalledFrom : now));
    this.heardUntil.set(node, Math.min(now, ...heard));
  }

  /** Hooks on that node begin to deal with these; the returned function says that they have. */
  told(node: SimNode, events: readonly PresenceEvent[]): () => void {
    const mine: Telling = { node, doneAt: null };
    for (const event of events) {
      const { channel, id } = event;
      const key = `${channel} ${id}`;
      const before = this.tellings.get(key);
      this.tellings.set(key, mine);
      if (before === undefined) {
        // A stream that begins anew knows nothing of those before it.
        if (id.endsWith(':1') || !this.outside.has(channel)) this.outside.set(channel, new Map());
        apply(this.outside.get(channel)!, event);
      } else if (before.node === node) this.ledger.breach('told once', `${node.name} tells ${id} again`, channel);
      else if (before.doneAt !== null && before.doneAt < (this.heardUntil.get(before.node) ?? this.now()) - KNOWN_MS)
        this.again.push(`${node.name} tells ${id} of ${channel}, which ${before.node.name} had told long ago`);
    }
    return () => {
      mine.doneAt = this.now();
    };
  }
}

export function apply(members: Map<string, Member>, { event, client, user, info }: PresenceEvent): void {
  if (event === 'leave') members.delete(client);
  else members.set(client, { client, user, info });
}

/** Null when both are the same. */
export function difference(said: ReadonlyMap<string, Member>, truth: ReadonlyMap<string, Member>): string | null {
  for (const [client, { user, info }] of truth) {
    const one = said.get(client);
    if (one === undefined) return `${client} (${user}) is missing`;
    if (one.user !== user || one.info !== info)
      return `${client} is ${one.user} ${one.info} instead of ${user} ${info}`;
  }
  for (const client of said.keys()) if (!truth.has(client)) return `${client} is gone`;
  return null;
}
