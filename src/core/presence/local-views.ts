/**
 * Repairs the member lists of subscribers that only apply join and leave events, such as Centrifugo clients. After a
 * gap in a presence log, the node compares the members that it has seen with a new list and sends the difference to
 * the affected subscribers.
 */

import { channelOfPresenceLog } from '../channels/presence-log-name.js';
import type { Message, PresenceOutcome, SubscribeOutcome } from '../message/message.js';
import type { Clock, Subscriber } from '../ports.js';
import { setBounded } from '../util/bounded-map.js';
import { type PresenceChangeEntry, type PresenceMember, presenceEvent, writeChange } from './entry-codec.js';

export interface ViewSource {
  list(channel: string, done: (outcome: PresenceOutcome) => void): void;
  isSubscribed(subscriber: Subscriber, name: string): boolean;
}

interface View {
  /** The number of subscriptions per subscriber, which is briefly 2 when a recovery ends. */
  readonly subscribers: Map<Subscriber, number>;
  readonly members: Map<string, PresenceMember>;
  /** The members that are not in `members`, but that a subscriber may know from a list that it requested itself. */
  readonly listedOnly: Map<string, PresenceMember>;
  /** The subscribers that experienced a gap and have not been sent the difference. */
  readonly stale: Set<Subscriber>;
  /**
   * The clients that had an event since the list was requested, or null if no request is pending. For these clients,
   * the event takes precedence over the list.
   */
  changed: Set<string> | null;
  /** True once a subscribe has been confirmed. The node observes every later event. */
  isLive: boolean;
  /** If the last list was incomplete, its length. The list is requested again once the channel is that small. */
  listLimit: number | null;
}

const RETRY_MS = 1000;

/** All methods take the name of the presence log (presence-log-name.ts). */
export class LocalViews {
  private readonly views = new Map<string, View>();

  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    private readonly source: ViewSource,
    /** The size of the largest channel that has join and leave events. */
    private readonly maxMembers: number,
  ) {}

  joined(name: string, subscriber: Subscriber): void {
    const known = this.views.get(name);
    const view: View = known ?? {
      subscribers: new Map(),
      members: new Map(),
      listedOnly: new Map(),
      stale: new Set(),
      changed: null,
      isLive: false,
      listLimit: null,
    };
    view.subscribers.set(subscriber, (view.subscribers.get(subscriber) ?? 0) + 1);
    if (known !== undefined) return;
    this.views.set(name, view);
    this.refresh(name, view);
  }

  /**
   * Called with the result of a subscribe. The first list may predate live delivery, and the events in between are only
   * in the replay. Without a replay, the list is fetched again.
   */
  subscribed(name: string, subscriber: Subscriber, outcome: SubscribeOutcome): void {
    const view = this.views.get(name);
    if (!outcome.ok || !view?.subscribers.has(subscriber)) return;
    for (const message of outcome.history?.replay ?? []) this.observe(message);
    if (!view.isLive && !outcome.history?.recovered) this.refresh(name, view);
    view.isLive = true;
  }

  /** Called with the result of each presence query on this node, which can name members that the view does not have yet. */
  listed(name: string, list: PresenceOutcome): void {
    const view = this.views.get(name);
    if (view === undefined || !list.ok || list.clients > this.maxMembers) return;
    for (const member of list.members)
      if (!view.members.has(member.client)) setBounded(view.listedOnly, member.client, member, this.maxMembers);
  }

  left(name: string, subscriber: Subscriber): void {
    const view = this.views.get(name);
    const count = view?.subscribers.get(subscriber);
    if (view === undefined || count === undefined) return;
    if (count > 1) return void view.subscribers.set(subscriber, count - 1);
    view.subscribers.delete(subscriber);
    view.stale.delete(subscriber);
    if (view.subscribers.size === 0) this.views.delete(name);
  }

  /**
   * Called for each message of a history channel or presence log before it is delivered to the local subscribers.
   */
  observe(message: Message): void {
    const view = this.views.size === 0 ? undefined : this.views.get(message.channel);
    const event = view === undefined ? null : presenceEvent(message);
    if (view === undefined || event === null) return;
    const { client, user, info } = event;
    view.changed?.add(client);
    view.listedOnly.delete(client);
    if (event.event === 'leave') view.members.delete(client);
    else view.members.set(client, { client, user, info });
    if (view.listLimit === null || event.clients > view.listLimit) return;
    view.listLimit = null;
    // Defer the request, so that the subscribers receive this event before the corrections from the new list.
    this.clock.after(0, () => this.refresh(message.channel, view));
  }

  gap(name: string): void {
    const view = this.views.get(name);
    if (view === undefined) return;
    for (const subscriber of view.subscribers.keys())
      if (this.source.isSubscribed(subscriber, name)) view.stale.add(subscriber);
    this.refresh(name, view);
  }

  private refresh(name: string, view: View): void {
    const changed = new Set<string>();
    view.changed = changed;
    view.listLimit = null;
    const isCurrent = (): boolean => this.views.get(name) === view && view.changed === changed;
    const request = (): void => {
      if (!isCurrent()) return;
      this.source.list(channelOfPresenceLog(name)!, (outcome) => {
        if (!isCurrent()) return;
        if (outcome.ok) this.apply(name, view, outcome, changed);
        else this.clock.after(RETRY_MS, request);
      });
    };
    request();
  }

  private apply(name: string, view: View, list: PresenceOutcome & { ok: true }, changed: ReadonlySet<string>): void {
    const { members, stale } = view;
    view.changed = null;
    if (!list.complete) {
      view.listLimit = list.members.length;
      return;
    }
    const recipients = [...stale];
    stale.clear();
    const { clients, users, position } = list;
    const emit = (event: PresenceChangeEntry['event'], member: PresenceMember): void => {
      if (event === 'leave') members.delete(member.client);
      else members.set(member.client, member);
      if (recipients.length === 0) return;
      const message = {
        channel: name,
        data: writeChange({ event, ...member, clients, users }),
        binary: false,
        position,
      };
      for (const subscriber of recipients) if (view.subscribers.has(subscriber)) subscriber.onMessage(message);
    };
    const listed = new Set(list.members.map(({ client }) => client));
    const earlier = [...members.values(), ...view.listedOnly.values()];
    view.listedOnly.clear();
    for (const member of earlier) if (!listed.has(member.client) && !changed.has(member.client)) emit('leave', member);
    for (const member of list.members) {
      const known = members.get(member.client);
      if (changed.has(member.client) || (known?.user === member.user && known.info === member.info)) continue;
      emit(known?.user === member.user ? 'update' : 'join', member);
    }
  }
}
