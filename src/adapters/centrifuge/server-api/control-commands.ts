/**
 * What a back end has done to the connections of a user. The order goes to every node, and each carries it out on its own connections;
 * those of other protocols are subscribed and ended as well, as far as they know what is meant.
 */
import type { SubscribeOutcome } from '../../../core/message.js';
import { Client } from '../client.js';
import { DISCONNECTS, type DisconnectCode } from '../codes.js';
import { readGrant, type WrittenGrant } from '../grant.js';

export interface Target {
  readonly user: string;
  /** One client id; empty: all connections of the user. */
  readonly client: string;
}

/** Plain values: an order travels as JSON. */
export type ControlCommand = Target &
  (
    | {
        readonly act: 'subscribe';
        readonly channel: string;
        readonly grant: WrittenGrant;
      }
    /** Without a channel: from all. */
    | { readonly act: 'unsubscribe'; readonly channel: string }
    | { readonly act: 'disconnect'; readonly end: DisconnectCode; readonly spared: readonly string[] }
    /** Seconds since 1970; 0: never. */
    | { readonly act: 'refresh'; readonly expireAt: number }
  );

/** A connection of this node, of whatever protocol. */
export interface Connected {
  readonly id: string;
  readonly user: string;
  readonly isOpen: boolean;
  readonly adapter?: unknown;
  close(code: number, reason: string): void;
}

/** As scripts and the API subscribe a connection. */
export interface Subscribing<Connection> {
  subscribe(connection: Connection, channel: string, done: (outcome: SubscribeOutcome) => void): void;
  unsubscribe(connection: Connection, channel: string): unknown;
  unsubscribeAll(connection: Connection): void;
}

export const matchesTarget = ({ user, client }: Target, { id, user: own, isOpen }: Connected): boolean =>
  isOpen && own === user && (client === '' || client === id);

/** `done` is called once, perhaps at once: with why a subscribe failed, else null. */
export function applyCommand<Connection extends Connected>(
  order: ControlCommand,
  connection: Connection,
  subscribing: Subscribing<Connection>,
  done: (problem: string | null) => void,
): void {
  const client = connection.adapter instanceof Client ? connection.adapter : null;
  switch (order.act) {
    case 'subscribe': {
      const told = (outcome: SubscribeOutcome): void => done(outcome.ok ? null : outcome.reason);
      if (client !== null) client.subscribe(order.channel, told, readGrant(order.grant));
      else subscribing.subscribe(connection, order.channel, told);
      return;
    }
    case 'unsubscribe':
      if (order.channel === '') subscribing.unsubscribeAll(connection);
      else subscribing.unsubscribe(connection, order.channel);
      return done(null);
    case 'disconnect':
      if (!order.spared.includes(connection.id)) end(client, connection, order.end);
      return done(null);
    case 'refresh':
      client?.renew(order.expireAt);
      return done(null);
  }
}

function end(client: Client | null, connection: Connected, { code, reason }: DisconnectCode): void {
  if (client !== null) client.end({ code, reason });
  // Numbers below 4000 are this protocol's own words.
  else if (code < 4000) connection.close(1000, reason === DISCONNECTS.forceNoReconnect.reason ? '' : reason);
  else connection.close(code, reason);
}
