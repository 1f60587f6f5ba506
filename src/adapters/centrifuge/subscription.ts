/** One client's subscription to one channel, and what it has in common with a connection: an end that can be put off. */
import type { Since, SubscribeOutcome } from '../../core/message.js';
import type { ErrorCode } from './codes.js';
import type { Grant } from './grant.js';
import type { Fields, SubscribeRequest } from './wire/frames.js';
import type { Payload } from './wire/payload.js';

export interface Expirable {
  /** Seconds since 1970; 0: never. */
  expireAt: number;
  /** The client brings a new token in time; else the script is asked at the end. */
  refreshes: boolean;
  /** Shown to others: of a subscription beside the connection's. */
  info: Payload | null;
}

/** What comes with a subscription: what was granted, and from where on it is wanted. */
export interface SubscribeParams {
  readonly grant: Grant;
  readonly since?: Since;
  /** The client also wants to hear who joins and who leaves. */
  readonly presence?: boolean;
  /** The client's request, if it sent one for this channel. */
  readonly request?: SubscribeRequest;
}

export type Refused = Extract<SubscribeOutcome, { ok: false }>['reason'];

/** How one began: what the client is answered, or why not. */
export type Joined = { readonly result: Fields } | { readonly error: ErrorCode; readonly reason: Refused };

/** Puts the client on the channel, when it is answered with `joined`; `after` brings it what came before. */
export type CommitSubscribe = () => { readonly joined: Joined; after(): void };

export class Subscription implements Expirable {
  expireAt = 0;
  refreshes = false;
  info: Payload | null = null;
  /** The client hears who comes and who goes. */
  hearsPresence = false;

  constructor(
    readonly channel: string,
    /** By the client, which subscribes again by itself. What it is on otherwise it hears of when it connects. */
    readonly isAsked: boolean,
  ) {}
}
