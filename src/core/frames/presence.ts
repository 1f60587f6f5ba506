/**
 * The frames of presence, as core/frames/index.ts has all others: what a node says of its own clients to the sequencer of a channel's hidden
 * stream. They are best effort, and a Roll tells whether they have all come: sums are compared, never counted on.
 */

export interface PresenceUpdateMember {
  /** Client id. */
  readonly client: string;
  readonly user: string;
  readonly info: string;
}

/** "These clients of mine are on the channel now, those no more." */
export interface PresenceUpdate {
  readonly kind: 'presenceUpdate';
  readonly channel: string;
  readonly rows: readonly PresenceUpdateMember[];
  readonly gone: readonly string[];
  /** Of all that the sender has there now (presence/member-set.ts). */
  readonly sum: number;
  /** These are all of them, not a change; in several frames while there is `more`. */
  readonly whole: boolean;
  readonly more: boolean;
}

export interface PresenceDigestEntry {
  readonly channel: string;
  readonly sum: number;
}

/** To each member, in a new session and once a view is announced: "of the channels that are yours in it, I have clients on these". */
export interface PresenceDigest {
  readonly kind: 'presenceDigest';
  readonly digest: string;
  readonly entries: readonly PresenceDigestEntry[];
  readonly first: boolean;
  readonly more: boolean;
}

/** From the sequencer: "what you say of these differs from what I have; tell me all of it". */
export interface PresenceResync {
  readonly kind: 'presenceResync';
  readonly channels: readonly string[];
}

export type PresenceFrame = PresenceUpdate | PresenceDigest | PresenceResync;
