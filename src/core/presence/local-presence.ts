/**
 * This node's own clients on channels with presence, and telling the sequencer of each channel of them: every change at once, in a storm
 * many together, and a sum of all in each new session and view, from which it sees whether it lacks anything.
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
  /** Node id of the sequencer of the channel's hidden stream in this view. */
  sequencer(channel: string): string | undefined;
  /** To a node, also to this one; nothing happens while it cannot be reached. */
  send(nodeId: string, frame: PresenceFrame): void;
  digest(): string;
  readonly clock: Clock;
  readonly confirmations: Pick<Confirmations, 'added' | 'removed' | 'sent'>;
}

/** The clients of one channel. */
interface Here {
  readonly members: Map<string, PresenceMember>;
  sum: number;
  /** Since its sequencer was last told; null: gone. */
  readonly changed: Map<string, PresenceMember | null>;
}

/** Members of one frame, and channels of a roll. */
const FRAME_MEMBERS = 300;
const FRAME_CHANNELS = 500;

/**
 * After telling of so many channels it waits as many milliseconds, and no longer than MAX_REST_MS: each frame costs its sequencer and two
 * keepers a third of one, however many came and went in it.
 */
const MAX_REST_MS = 500;

/** What a member may have, in bytes. */
const MAX_USER = 255;
const MAX_INFO = 1024;

/** Why a client cannot be present as that, in words for the caller's error; null when it can. */
export function validateIdentity({ user, info }: PresenceIdentity): string | null {
  // It would be another one where it is written, and two nodes would compare sums without end.
  if (!user.isWellFormed() || !info.isWellFormed()) return 'user and info must not contain half of a surrogate pair';
  if (utf8Length(user) > MAX_USER) return `user may have at most ${MAX_USER} bytes, this one has ${utf8Length(user)}`;
  if (utf8Length(info) > MAX_INFO) return `info may have at most ${MAX_INFO} bytes, this one has ${utf8Length(info)}`;
  return null;
}

/** What is wrong with how many of those on a channel are to be named. Null is as good as left out. */
export function validateLimit(limit: unknown): string | null {
  if (limit === undefined || limit === null || (Number.isSafeInteger(limit) && (limit as number) >= 0)) return null;
  return 'limit must be a whole number, 0 for the counts alone';
}

export class LocalPresence {
  /** Clients on channels with presence, each counted on each of them. */
  size = 0;
  private readonly here = new Map<string, Here>();
  private readonly dirty = new Set<string>();
  /** When the next changes may be told, ms. */
  private restsUntil = 0;
  /** As whom subscribers are, where that was said since they came. */
  private readonly said = new WeakMap<Subscriber, PresenceIdentity | null>();

  /** By channel and client ID, the number of subscriptions. A stand-in or a recovery briefly overlaps with the client's own. */
  private readonly holders = new Map<string, Map<string, number>>();

  constructor(private readonly deps: AttendanceDeps) {}

  /** The subscriber is on the channel now. */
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

  /** From now on it is shown as that, on these channels and those that it comes to later; null: not at all. */
  say(subscriber: Subscriber, who: PresenceIdentity | null, channels: readonly string[]): void {
    this.said.set(subscriber, who);
    this.sayOn(subscriber, who, channels);
  }
  /** On these alone. */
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

  // ── what has changed, at the end of the turn, or of the rest ──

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

  /** Who asks who is there is to hear of this node's own clients as well. */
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

  // ── all of it ──

  /** That node lacks some of it. */
  onRecall(nodeId: string, channels: readonly string[]): void {
    for (const channel of channels) {
      const here = this.here.get(channel) ?? NOBODY_HERE;
      this.tell(nodeId, channel, here, [...here.members.values()], [], true);
    }
  }

  /**
   * Tells these nodes on which of their channels there are clients here, and the sums. It yields while it looks for the sequencers, which
   * a ring finds slowly once and then knows; what it tells is how things are at its end, when all changes before have been told.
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
