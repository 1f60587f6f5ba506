/** What a command is, and what it sees of the client that sent it. The commands themselves are listed in commands/index.ts. */

import type { Principal, Role } from '../../../api/auth/authenticator.js';
import type { Endpoint } from '../../../net/address.js';
import type { RedisDeps } from '../deps.js';
import type { PubSubQueries } from '../pubsub-queries.js';
import type { Kind } from '../push-cache.js';
import type { Line, Protocol, Reply } from '../resp/encoder.js';
import type { RequestBounds } from '../resp/parser.js';
import type { SubscriptionCounts } from '../subscription-counts.js';
import type { Subscriptions } from '../subscriptions.js';

/** The answer of a command that has written its replies by itself. */
export const SAID = Symbol('said');
export type Answer = (reply: Reply | typeof SAID) => void;

export interface Command {
  /** In small letters. */
  readonly name: string;
  /** Words of a request, its name included; negative: at least so many. */
  readonly arity: number;
  /** What the caller's role must be; null: any. */
  readonly role: Role | null;
  /** Runs beside others of its kind instead of waiting for the commands before it. */
  readonly isSideBySide?: boolean;
  /** May be sent without a login. */
  readonly isForStrangers?: boolean;
  /** May be sent in RESP2 while subscribed. */
  readonly isForSubscribed?: boolean;
  /** Is carried out at once between MULTI and EXEC, too. */
  readonly isForTransactions?: boolean;
  /** The kind of subscription that the command creates. */
  readonly subscribes?: Kind;
  /** Words that a client of a Redis Cluster chooses a node by: the one behind the name, or all behind it. */
  readonly keys?: 'first' | 'all';
  /** `answer` is called once, perhaps at once. `request[0]` is the name. */
  run(client: CommandClient, request: Buffer[], answer: Answer): void;
}

/** What a client has sent since MULTI. */
export interface Transaction {
  /** Returns what the client is told. */
  add(command: Command, request: Buffer[]): Line;
  /** A request was refused, and so EXEC will be. */
  spoil(): void;
  run(client: CommandClient, answer: Answer): void;
}

/** The adapter that a client came by. */
export interface CommandContext extends RedisDeps {
  readonly registry: SubscriptionCounts;
  readonly questions: PubSubQueries;
  readonly commands: ReadonlyMap<string, Command>;
  readonly clients: ReadonlyMap<number, CommandClient>;
  /** Since the node began. */
  readonly totals: { connections: number; commands: number };
  readonly bounds: RequestBounds;
  readonly maxBackpressureBytes: number;
  /** It passes for a node of a Redis Cluster. */
  readonly isCluster: boolean;
}

export interface CommandClient {
  readonly id: number;
  /** ip:port. */
  readonly address: string;
  readonly ip: string;
  /** Where it reached this node. */
  readonly reached: Endpoint;
  readonly shell: CommandContext;
  readonly subscriptions: Subscriptions;
  /** Subscribed: in RESP2 such a client may not do anything else. */
  readonly isSubscribed: boolean;
  /** When it connected, in milliseconds on a clock that nobody sets. */
  readonly since: number;
  readonly lastCommand: string;
  protocol: Protocol;
  /** As set by CLIENT SETNAME. */
  name: string;
  /** Null before its login. */
  caller: Principal | null;
  /** Since MULTI; null: none. */
  transaction: Transaction | null;
  /** CLIENT REPLY; `skip`: the next command's reply is not written. */
  replies: 'on' | 'off' | 'skip';
  /** Writes a further reply of the command that runs. */
  say(reply: Reply): void;
  /** The command that runs is the last one. */
  endsAfterAnswer(): void;
  close(): void;
}
