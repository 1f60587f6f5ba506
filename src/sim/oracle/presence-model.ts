/**
 * The oracle's record of presence. A watcher that applies every event to its list must have the actual members. So must
 * the hooks, which receive each event once.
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
  /** The virtual time at which the hook finished, or null while it is running. */
  doneAt: number | null;
}

/** Within this time, a leader has either replicated its notification offset or exited. */
const KNOWN_MS = 2000;

export class PresenceLedger {
  /** Keyed by channel and event ID. */
  private readonly tellings = new Map<string, Telling>();
  /** For each exited process, the time up to which all other nodes received its frames. */
  private readonly heardUntil = new Map<SimNode, number>();
  /** The members of each channel according to the events that the hooks received. */
  readonly outside = new Map<string, Map<string, Member>>();
  /** The watchers that could not resume from a list because its position was ahead of the stream. */
  readonly unreached: string[] = [];
  /** Confirmed subscribers that a query omitted. */
  readonly unlisted: { readonly text: string; readonly channel: string }[] = [];
  /** The number of processes that crashed or were stopped. */
  get endedCount(): number {
    return this.heardUntil.size;
  }
  /** The events that were delivered to hooks again long after another node had delivered them. */
  readonly again: string[] = [];

  constructor(
    private readonly ledger: DeliveryModel,
    private readonly now: () => number,
  ) {}

  listed(who: string, channel: string, { members, clients, users, complete }: PresenceOutcome & { ok: true }): void {
    const different = new Set(members.map(({ user }) => user)).size;
    if (complete && (members.length !== clients || different !== users))
      this.ledger.breach(
        'presence counts are accurate',
        `${who} received ${members.length} members, but the reported count is ${clients}`,
        channel,
      );
  }

  /** Applies an event to a watcher's member list and checks that it is consistent with the list. */
  heard(who: string, members: Map<string, Member>, event: PresenceEvent): void {
    const { channel, id, client, clients } = event;
    if (members.has(client) === (event.event === 'join'))
      this.ledger.breach(
        'no missing or duplicate presence events',
        `${who} received an unexpected ${event.event} of ${client} at ${id}`,
        channel,
      );
    apply(members, event);
    if (members.size !== clients)
      this.ledger.breach(
        'presence counts are accurate',
        `${who} has ${members.size} members, but event ${id} reports ${clients}`,
        channel,
      );
  }

  /**
   * Records that a process exited. A node that is paused at this time may never receive what the process sent during
   * the pause.
   */
  ended(node: SimNode, others: readonly SimNode[]): void {
    const now = this.now();
    const heard = others.map(({ stalledFrom, stalledUntil }) => (stalledUntil > now ? stalledFrom : now));
    this.heardUntil.set(node, Math.min(now, ...heard));
  }

  /** Records that the node's hooks received these events. Call the returned function when the hooks finish. */
  told(node: SimNode, events: readonly PresenceEvent[]): () => void {
    const mine: Telling = { node, doneAt: null };
    for (const event of events) {
      const { channel, id } = event;
      const key = `${channel} ${id}`;
      const before = this.tellings.get(key);
      this.tellings.set(key, mine);
      if (before === undefined) {
        // A new stream does not continue the previous one.
        if (id.endsWith(':1') || !this.outside.has(channel)) this.outside.set(channel, new Map());
        apply(this.outside.get(channel)!, event);
      } else if (before.node === node)
        this.ledger.breach('presence hooks are notified once', `${node.name} delivered event ${id} twice`, channel);
      else if (before.doneAt !== null && before.doneAt < (this.heardUntil.get(before.node) ?? this.now()) - KNOWN_MS)
        this.again.push(
          `${node.name} delivered event ${id} of ${channel} long after ${before.node.name} had delivered it`,
        );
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

/** Describes the first difference between two member lists, or returns null if they are equal. */
export function difference(said: ReadonlyMap<string, Member>, truth: ReadonlyMap<string, Member>): string | null {
  for (const [client, { user, info }] of truth) {
    const one = said.get(client);
    if (one === undefined) return `${client} (${user}) is missing`;
    if (one.user !== user || one.info !== info)
      return `${client} is ${one.user} ${one.info} instead of ${user} ${info}`;
  }
  for (const client of said.keys()) if (!truth.has(client)) return `${client} is listed but has left`;
  return null;
}
