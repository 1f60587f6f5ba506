/**
 * Tracks this node's clients on presence channels and reports them to each channel's leader. Changes are sent
 * immediately, or in batches under load. Checksums are sent in every new session and view, so that the leader can
 * detect lost updates.
 */
import { utf8Length } from '../channel-name.js';
import { recordDrop } from '../drop-reasons.js';
import type { PresenceDigest, PresenceDigestEntry, PresenceFrame, PresenceUpdate } from '../frames/presence.js';
import type { Clock, Log, Meter, PresenceIdentity, Subscriber } from '../ports.js';
import type { Placeholder } from '../routing/subscription-registry.js';
import type { Confirmations } from './confirmations.js';
import type { PresenceMember } from './entry-codec.js';
import { addTo, EMPTY_CHECKSUM, takeFrom } from './member-set.js';

export interface AttendanceDeps {
  readonly log: Log;
  readonly meter: Pick<Meter, 'count'>;
  /** Returns the node ID of the leader of the channel's presence stream in the current view. */
  sequencer(channel: string): string | undefined;
  /** Sends a frame to a node, which may be this one. The frame is dropped if the node is unreachable. */
  send(nodeId: string, frame: PresenceFrame): void;
  digest(): string;
  readonly clock: Clock;
  readonly confirmations: Pick<Confirmations, 'added' | 'removed' | 'sent'>;
}

/** The local members of one channel. */
interface Here {
  readonly members: Map<string, PresenceMember>;
  sum: number;
  /** The changes not yet sent to the leader. Null means that the client left. */
  readonly changed: Map<string, PresenceMember | null>;
}

/** The maximum number of members per update frame and of channels per digest frame. */
const FRAME_MEMBERS = 300;
const FRAME_CHANNELS = 500;

/**
 * After sending updates for N channels, the node waits N ms, up to this limit. A frame costs the leader and replicas
 * about the same however many changes it holds, so batching reduces their load.
 */
const MAX_REST_MS = 500;

/** The size limits of a member's fields, in bytes. */
const MAX_USER = 255;
const MAX_INFO = 1024;

/** Returns an error message if the presence identity is invalid, otherwise null. */
export function validateIdentity({ user, info }: PresenceIdentity): string | null {
  // A lone surrogate does not survive UTF-8 encoding, so the checksums of two nodes would never match.
  if (!user.isWellFormed() || !info.isWellFormed()) return 'user and info must not contain half of a surrogate pair';
  if (utf8Length(user) > MAX_USER) return `user may have at most ${MAX_USER} bytes, this one has ${utf8Length(user)}`;
  if (utf8Length(info) > MAX_INFO) return `info may have at most ${MAX_INFO} bytes, this one has ${utf8Length(info)}`;
  return null;
}

/** Returns an error message if the limit of a presence query is invalid. Null is treated as omitted. */
export function validateLimit(limit: unknown): string | null {
  if (limit === undefined || limit === null || (Number.isSafeInteger(limit) && (limit as number) >= 0)) return null;
  return 'limit must be a whole number, 0 for the counts alone';
}

export class LocalPresence {
  /** The number of local members. A client counts once per channel. */
  size = 0;
  private readonly here = new Map<string, Here>();
  private readonly dirty = new Set<string>();
  /** The earliest time at which the next changes may be sent, in milliseconds. */
  private restsUntil = 0;
  /** Identities that were set after the subscriber was created. */
  private readonly said = new WeakMap<Subscriber, PresenceIdentity | null>();

  /** By channel and client ID, the number of subscriptions. A stand-in or a recovery briefly overlaps with the client's own. */
  private readonly holders = new Map<string, Map<string, number>>();

  constructor(private readonly deps: AttendanceDeps) {}

  /** Called when the subscriber joins the channel. */
  joined(channel: string, subscriber: Placeholder): void {
    const client = subscriber.principal ?? subscriber;
    const holders = this.holders.get(channel) ?? new Map<string, number>();
    this.holders.set(channel, holders.set(client.id, (holders.get(client.id) ?? 0) + 1));
    const said = this.said.get(client);
    const who = said === undefined ? (client.presence ?? null) : said;
    this.sayOn(client, subscriber.presenceOn?.(channel) ?? who, [channel]);
  }
  left(channel: string, subscriber: Placeholder): void {
    const { id } = subscriber.principal ?? subscriber;
    const holders = this.holders.get(channel);
    const count = holders?.get(id);
    if (holders === undefined || count === undefined) return;
    if (count > 1) return void holders.set(id, count - 1);
    holders.delete(id);
    if (holders.size === 0) this.holders.delete(channel);
    this.take(channel, id);
  }

  /** Sets the subscriber's identity on these channels and on those that it joins later. Null hides the subscriber. */
  say(subscriber: Subscriber, who: PresenceIdentity | null, channels: readonly string[]): void {
    this.said.set(subscriber, who);
    this.sayOn(subscriber, who, channels);
  }
  /** Sets the identity on these channels only. */
  sayOn({ id }: Subscriber, who: PresenceIdentity | null, channels: readonly string[]): void {
    for (const channel of channels) {
      if (who === null) this.take(channel, id);
      else this.put(channel, id, who);
    }
  }

  private put(channel: string, client: string, who: PresenceIdentity): void {
    const why = validateIdentity(who);
    if (why !== null) recordDrop(this.deps, 'presence_too_large', { client, channel, why });
    const info = why === null ? who.info : '';
    const user = why === null || validateIdentity({ user: who.user, info }) === null ? who.user : '';
    let here = this.here.get(channel);
    if (here === undefined) {
      here = { members: new Map(), sum: EMPTY_CHECKSUM, changed: new Map() };
      this.here.set(channel, here);
    }
    const before = here.members.get(client);
    if (before !== undefined) {
      if (before.user === user && before.info === info) return;
      here.sum = takeFrom(here.sum, before);
      this.size--;
    } else this.deps.confirmations.added(channel, client);
    const member = { client, user, info };
    here.members.set(client, member);
    here.sum = addTo(here.sum, member);
    this.size++;
    this.changes(channel, here, client, member);
  }

  private take(channel: string, client: string): void {
    const here = this.here.get(channel);
    const member = here?.members.get(client);
    if (here === undefined || member === undefined) return;
    here.members.delete(client);
    this.deps.confirmations.removed(channel, client);
    here.sum = takeFrom(here.sum, member);
    this.size--;
    this.changes(channel, here, client, null);
  }

  // ── changes, sent at the end of the tick or after the batching delay ──

  private changes(channel: string, here: Here, client: string, member: PresenceMember | null): void {
    here.changed.set(client, member);
    this.dirty.add(channel);
    if (this.dirty.size > 1) return;
    const { clock } = this.deps;
    const rest = this.restsUntil - clock.now();
    if (rest > 0) clock.after(rest, this.flush);
    else clock.defer(this.flush);
  }

  private readonly flush = (): void => {
    this.restsUntil = this.deps.clock.now() + Math.min(this.dirty.size, MAX_REST_MS);
    for (const channel of this.dirty) this.flushOf(channel);
  };

  /** Sends the channel's pending changes now, so that a query that follows includes this node's clients. */
  flushOf(channel: string): void {
    if (!this.dirty.delete(channel)) return;
    const here = this.here.get(channel)!;
    const rows: PresenceMember[] = [];
    const gone: string[] = [];
    for (const [client, member] of here.changed) {
      if (member === null) gone.push(client);
      else rows.push(member);
    }
    here.changed.clear();
    if (here.members.size === 0) this.here.delete(channel);
    const sequencer = this.deps.sequencer(channel);
    if (sequencer !== undefined) this.tell(sequencer, channel, here, rows, gone, false);
    this.deps.confirmations.sent(channel);
  }

  private tell(
    nodeId: string,
    channel: string,
    { sum }: Here,
    rows: readonly PresenceMember[],
    gone: readonly string[],
    whole: boolean,
  ): void {
    for (let i = 0; i === 0 || i < rows.length; i += FRAME_MEMBERS) {
      const more = i + FRAME_MEMBERS < rows.length;
      const part = rows.slice(i, i + FRAME_MEMBERS);
      const frame: PresenceUpdate = {
        kind: 'presenceUpdate',
        channel,
        rows: part,
        gone: more ? [] : gone,
        sum,
        whole,
        more,
      };
      this.deps.send(nodeId, frame);
    }
  }

  // ── full lists and digests ──

  /** Sends the full member lists of these channels to the leader that requested them. */
  onRecall(nodeId: string, channels: readonly string[]): void {
    for (const channel of channels) {
      const here = this.here.get(channel) ?? NOBODY_HERE;
      this.tell(nodeId, channel, here, [...here.members.values()], [], true);
    }
  }

  /**
   * Sends each node the checksums of the channels that it leads. Yields while it warms the ring's cache of leaders,
   * then flushes pending changes and sends the current state in one step.
   */
  *rollTo(nodeIds: readonly string[]): Generator<null, void> {
    for (const channel of [...this.here.keys()]) {
      this.deps.sequencer(channel);
      yield null;
    }
    this.flush();
    const digest = this.deps.digest();
    const ofNode = new Map<string, PresenceDigestEntry[]>(nodeIds.map((nodeId) => [nodeId, []]));
    for (const [channel, { sum }] of this.here) ofNode.get(this.deps.sequencer(channel) ?? '')?.push({ channel, sum });
    for (const [nodeId, entries] of ofNode) {
      for (let i = 0; i === 0 || i < entries.length; i += FRAME_CHANNELS) {
        const more = i + FRAME_CHANNELS < entries.length;
        const frame: PresenceDigest = {
          kind: 'presenceDigest',
          digest,
          entries: entries.slice(i, i + FRAME_CHANNELS),
          first: i === 0,
          more,
        };
        this.deps.send(nodeId, frame);
      }
    }
  }
}

const NOBODY_HERE: Here = { members: new Map(), sum: EMPTY_CHECKSUM, changed: new Map() };
