/**
 * One node's view of a presence channel. The mesh tracks connections, whereas the protocol reports users, so this class groups the
 * connections by user. All local subscribers share one view, and their member lists and events therefore agree.
 */
import type { FramedConnection } from '../../core/clients/connection.js';
import type { Cancel, PresenceIdentity } from '../../core/ports.js';
import type { PresenceChangeEntry, PresenceMember } from '../../core/presence/entry-codec.js';
import { timeoutAfterIo } from '../../core/util/timeout.js';
import { isJson } from '../../wire/json-input.js';
import type { NodeContext } from '../adapter.js';
import type { App } from './app.js';
import { frame, limitReached, type SubscriptionError, unavailable } from './frames.js';

/** A local connection's subscription, from the request until it ends. */
export interface Participant {
  readonly connection: FramedConnection;
  readonly member: PresenceIdentity | null;
  /** True once the client has received the member list. */
  readonly isActive: boolean;
  /** The channel has room, so the participant may subscribe in the mesh. */
  admitted(): void;
  /** The view now includes the participant. */
  listed(): void;
  /** Must call `remove`. */
  fail(error: SubscriptionError): void;
}

/** How long a subscription may take. It exceeds the mesh's own timeouts for the member list and the subscription in every profile. */
const JOIN_TIMEOUT_MS = 180_000;

/** Members from other protocols may have any text as their info. */
const infoJson = (info: string): string => (info === '' ? 'null' : isJson(info) ? info : JSON.stringify(info));

export class PresenceChannel {
  /** By client ID. */
  private readonly participants = new Map<string, Participant>();
  /** The participants that the view does not include yet, with their timeouts. */
  private readonly joining = new Map<Participant, Cancel>();
  private readonly userOfClient = new Map<string, string>();
  private readonly users = new Map<string, { readonly info: string; connections: number }>();
  private isLoaded = false;
  private stopWatching: Cancel | null = null;

  constructor(
    private readonly node: Pick<NodeContext, 'mesh' | 'clock' | 'config'>,
    private readonly app: App,
    private readonly name: string,
    private readonly onEmpty: () => void,
  ) {}

  add(participant: Participant): void {
    const timeout = timeoutAfterIo(this.node.clock, JOIN_TIMEOUT_MS, () => participant.fail(unavailable('timeout')));
    this.participants.set(participant.connection.id, participant);
    this.joining.set(participant, timeout);
    if (this.isLoaded) this.admit(participant);
    else if (this.stopWatching === null) this.watch();
  }

  remove(participant: Participant): void {
    this.endJoin(participant);
    this.participants.delete(participant.connection.id);
    if (this.participants.size > 0) return;
    this.stopWatching?.();
    this.onEmpty();
  }

  includes({ connection, member }: Participant): boolean {
    return this.userOfClient.get(connection.id) === member?.user;
  }

  /** Returns the data of `subscription_succeeded`. */
  snapshot(): string {
    const ids = JSON.stringify([...this.users.keys()]);
    const hash = [...this.users].map(([id, { info }]) => `${JSON.stringify(id)}:${info}`);
    return `{"presence":{"ids":${ids},"hash":{${hash.join(',')}},"count":${this.users.size}}}`;
  }

  private watch(): void {
    this.stopWatching = this.node.mesh.presence.follow(
      this.app.toMesh(this.name),
      (change) => this.changed(change),
      (outcome) => {
        this.isLoaded = outcome.ok;
        if (outcome.ok) for (const member of outcome.members) this.addConnection(member);
        for (const participant of [...this.joining.keys()]) {
          if (outcome.ok) this.admit(participant);
          else participant.fail(unavailable(outcome.reason));
        }
      },
    );
    // The mesh may have responded synchronously, and the last participant may have been refused.
    if (this.participants.size === 0) this.stopWatching();
  }

  private admit(participant: Participant): void {
    const isNewUser = !this.users.has(participant.member?.user ?? '');
    const error = this.checkLimits(isNewUser ? this.users.size + 1 : 0, this.userOfClient.size + this.joining.size);
    if (error !== null) return participant.fail(error);
    // A client that subscribes again can still be listed from its previous subscription.
    if (this.includes(participant)) this.endJoin(participant);
    participant.admitted();
  }

  private checkLimits(users: number, connections: number): SubscriptionError | null {
    const { maxPresenceUsers } = this.app.limits;
    if (users > maxPresenceUsers)
      return limitReached(`a presence channel may have at most ${maxPresenceUsers} users (maxPresenceUsers)`);
    // Above this size the mesh sends no changes, so member lists would become stale.
    const { maxMembersForEvents: max } = this.node.config.presence;
    if (connections > max)
      return limitReached(`a presence channel may have at most ${max} connections (presence.maxMembersForEvents)`);
    return null;
  }

  private endJoin(participant: Participant): boolean {
    this.joining.get(participant)?.();
    return this.joining.delete(participant);
  }

  private changed(change: PresenceChangeEntry): void {
    const { event, client, user } = change;
    if (event !== 'leave' && this.userOfClient.get(client) === user) return;
    this.removeConnection(client);
    if (event === 'leave') return;
    const isNewUser = this.addConnection(change);
    if (isNewUser) {
      const data = `{"user_id":${JSON.stringify(user)},"user_info":${infoJson(change.info)}}`;
      this.broadcast('pusher_internal:member_added', user, data);
    }
    const participant = this.participants.get(client);
    if (participant === undefined || !this.includes(participant)) return;
    // Concurrent subscriptions can all pass the first check. The order of the joins decides which of them stay.
    const error = this.endJoin(participant)
      ? this.checkLimits(isNewUser ? this.users.size : 0, this.userOfClient.size)
      : null;
    if (error === null) participant.listed();
    else participant.fail(error);
  }

  /** Returns true for a user's first connection. Anonymous subscribers from other protocols are not members. */
  private addConnection({ client, user, info }: PresenceMember): boolean {
    this.userOfClient.set(client, user);
    if (user === '') return false;
    const known = this.users.get(user);
    if (known === undefined) this.users.set(user, { info: infoJson(info), connections: 1 });
    else known.connections++;
    return known === undefined;
  }

  private removeConnection(client: string): void {
    const user = this.userOfClient.get(client) ?? '';
    this.userOfClient.delete(client);
    const known = this.users.get(user);
    if (known === undefined || --known.connections > 0) return;
    this.users.delete(user);
    this.broadcast('pusher_internal:member_removed', user, JSON.stringify({ user_id: user }));
  }

  /** Skips the user's own connections, for which the user stays present. */
  private broadcast(event: string, user: string, data: string): void {
    const bytes = frame(event, data, this.name);
    for (const { connection, member, isActive } of this.participants.values())
      if (isActive && member?.user !== user) connection.write(bytes, false);
  }
}
