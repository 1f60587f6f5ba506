/**
 * Corrects the events sent to hooks and webhooks after a partition. Both sides report events, and their presence
 * logs are discarded when the partition heals, so the new leader cannot know what was reported.
 *
 * Each node therefore remembers the members that it reported. When it stops leading a log, it asks the new leader
 * whether the reported events are still part of the log. If not, the leader writes corrections: a leave for each
 * reported member that is gone, and a join for each current member.
 */
import { containsPosition, positionAt } from '../history/log/position.js';
import type { Position } from '../message/message.js';
import type { Clock } from '../ports.js';
import { type PresenceEvent, type PresenceMember, readCorrection, readEntry } from './entry-codec.js';
import type { PresenceLog } from './presence-log.js';

export interface CorrectionRequest {
  readonly channel: string;
  /** The position of the last event that the sender reported. */
  readonly position: Position;
  /**
   * One batch of the members that the sender reported, or null to ask only whether the position is part of the log.
   */
  readonly members: readonly PresenceMember[] | null;
  /** True for the last batch, after which the leader writes a join for each current member. */
  readonly last: boolean;
}

/**
 * - `intact`: nothing needs correcting.
 * - `proceed`: send the next batch of members.
 * - `retry`: the leader cannot respond yet.
 */
export type CorrectionResponse = 'intact' | 'proceed' | 'retry';

export interface CorrectionTransport {
  isLeader(channel: string): boolean;
  send(request: CorrectionRequest, done: (response: CorrectionResponse | null) => void): void;
}

/** The members of one channel that hooks may consider present because of this node's events. */
interface Reported {
  readonly members: Map<string, PresenceMember>;
  position: Position;
  /**
   * True while a batch of events is being delivered. The batch can arrive after the new leader's events, so the
   * correction waits for it.
   */
  delivering: boolean;
}

/**
 * The delay before a correction. It lets the members rejoin after a partition heals, so that none of them is wrongly
 * reported as having left.
 */
const DELAY_MS = 1000;
const MAX_ATTEMPTS = 600;
const MEMBERS_PER_REQUEST = 300;

export class Corrections {
  /** The number of channels for which the leader's response is outstanding. */
  outstanding = 0;
  private readonly reported = new Map<string, Reported>();

  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    private readonly transport: CorrectionTransport,
  ) {}

  /**
   * Called when this node starts leading the log. It becomes responsible for the members that earlier leaders
   * reported.
   */
  opened({ channel, memberSet, led: { channelLog, leaderState } }: PresenceLog): void {
    const before = this.reported.get(channel);
    if (before !== undefined && !containsPosition(channelLog, before.position)) this.handOver(channel, before);
    const members = [...memberSet.all()];
    for (const { data } of channelLog.log.from(Math.max(channelLog.notifyOffset, channelLog.firstOffset))) {
      const entry = readEntry(data) ?? readCorrection(data);
      if (entry !== null && 'event' in entry)
        members.push({ client: entry.client, user: entry.user, info: entry.info });
    }
    this.remember(channel, members, positionAt(channelLog.epochHistory, leaderState.committed));
  }

  /**
   * Called when this node has written corrections for members that another node reported. It becomes responsible for them,
   * because another partition can discard the log before the hooks have received those corrections.
   */
  written({ channel, led: { channelLog } }: PresenceLog, members: readonly PresenceMember[]): void {
    this.remember(channel, members, positionAt(channelLog.epochHistory, channelLog.lastOffset));
  }

  private remember(channel: string, members: readonly PresenceMember[], position: Position): void {
    if (members.length === 0) return;
    const reported = this.advance(channel, position);
    for (const member of members) reported.members.set(member.client, member);
  }

  /**
   * Records a batch of events that ends at `position`. The returned function must be called when the batch has been
   * delivered.
   */
  delivering(channel: string, events: readonly PresenceEvent[], position: Position): () => void {
    const reported = this.advance(channel, position);
    reported.delivering = true;
    return () => {
      reported.delivering = false;
      for (const { event, client, user, info } of events) {
        if (event === 'leave') reported.members.delete(client);
        else reported.members.set(client, { client, user, info });
      }
      if (this.reported.get(channel) !== reported) this.correct(channel, reported);
      else if (reported.members.size === 0) this.reported.delete(channel);
    };
  }

  viewChanged(): void {
    for (const [channel, reported] of this.reported)
      if (!this.transport.isLeader(channel)) this.handOver(channel, reported);
  }

  private advance(channel: string, position: Position): Reported {
    const reported = this.reported.get(channel) ?? { members: new Map(), position, delivering: false };
    if (position.offset > reported.position.offset) reported.position = position;
    this.reported.set(channel, reported);
    return reported;
  }

  private handOver(channel: string, reported: Reported): void {
    this.reported.delete(channel);
    if (!reported.delivering) this.correct(channel, reported);
  }

  private correct(channel: string, { members, position }: Reported): void {
    const all = [...members.values()];
    let attempts = 0;
    const send = (from: number | null): void => {
      const to = from === null ? 0 : from + MEMBERS_PER_REQUEST;
      const last = from !== null && to >= all.length;
      const request = { channel, position, members: from === null ? null : all.slice(from, to), last };
      this.transport.send(request, (response) => {
        if (response === 'proceed' && !last) send(to);
        else if (response === 'proceed' || response === 'intact' || ++attempts === MAX_ATTEMPTS) this.outstanding--;
        else this.clock.after(DELAY_MS, () => send(from));
      });
    };
    this.outstanding++;
    this.clock.after(DELAY_MS, () => send(null));
  }
}
