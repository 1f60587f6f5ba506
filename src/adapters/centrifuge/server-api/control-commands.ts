/**
 * Server API commands that act on a user's connections. Each node applies a command to its own connections. Connections
 * of other protocols are also subscribed, unsubscribed and closed, but ignore Centrifugo-specific details.
 */
import type { ClientScope } from '../../../access/client-scope.js';
import { SUBSCRIBE_ERRORS } from '../../../core/clients/subscription-kind.js';
import type { SubscribeOutcome } from '../../../core/message/message.js';
import { Client } from '../client.js';
import { DISCONNECTS, type DisconnectCode } from '../codes.js';
import { readGrant, type SerializedGrant } from '../grant.js';

export interface Target {
  readonly user: string;
  /** A client ID, or the empty string for all connections of the user. */
  readonly client: string;
}

/** Sent between nodes as JSON. */
export type ControlCommand = Target &
  (
    | {
        readonly act: 'subscribe';
        readonly channel: string;
        readonly grant: SerializedGrant;
        /** Present if the caller is limited to certain channels. */
        readonly scope?: ClientScope;
      }
    /** An empty channel means all channels. */
    | { readonly act: 'unsubscribe'; readonly channel: string }
    | { readonly act: 'disconnect'; readonly end: DisconnectCode; readonly spared: readonly string[] }
    /** `expireAt` is in Unix seconds. Zero means no expiry. */
    | { readonly act: 'refresh'; readonly expireAt: number }
  );

/** A local connection of any protocol. */
export interface Connected {
  readonly id: string;
  readonly user: string;
  readonly isOpen: boolean;
  readonly adapter?: unknown;
  close(code: number, reason: string): void;
}

/** The subscription operations that scripts and the API use. */
export interface Subscribing<Connection> {
  subscribe(connection: Connection, channel: string, done: (outcome: SubscribeOutcome) => void): void;
  unsubscribe(connection: Connection, channel: string): unknown;
  unsubscribeAll(connection: Connection): void;
}

export const matchesTarget = ({ user, client }: Target, { id, user: own, isOpen }: Connected): boolean =>
  isOpen && own === user && (client === '' || client === id);

/** Calls `done` once, possibly synchronously, with the reason that a subscribe failed, or null. */
export function applyCommand<Connection extends Connected>(
  command: ControlCommand,
  connection: Connection,
  subscribing: Subscribing<Connection>,
  done: (problem: string | null) => void,
): void {
  const client = connection.adapter instanceof Client ? connection.adapter : null;
  switch (command.act) {
    case 'subscribe': {
      const onSubscribed = (outcome: SubscribeOutcome): void =>
        done(outcome.ok ? null : (outcome.problem ?? SUBSCRIBE_ERRORS[outcome.reason]));
      if (client !== null) client.subscribe(command.channel, onSubscribed, readGrant(command.grant));
      else subscribing.subscribe(connection, command.channel, onSubscribed);
      return;
    }
    case 'unsubscribe':
      if (command.channel === '') subscribing.unsubscribeAll(connection);
      else subscribing.unsubscribe(connection, command.channel);
      return done(null);
    case 'disconnect':
      if (!command.spared.includes(connection.id)) end(client, connection, command.end);
      return done(null);
    case 'refresh':
      client?.renew(command.expireAt);
      return done(null);
  }
}

function end(client: Client | null, connection: Connected, { code, reason }: DisconnectCode): void {
  if (client !== null) client.end({ code, reason });
  // Codes below 4000 are specific to Centrifugo, so other protocols get a normal close.
  else if (code < 4000) connection.close(1000, reason === DISCONNECTS.forceNoReconnect.reason ? '' : reason);
  else connection.close(code, reason);
}
