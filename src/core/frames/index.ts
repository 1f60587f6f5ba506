/**
 * The frames that nodes exchange. wire/ encodes them according to proto/peer.proto, which has one message per kind with
 * the same field names. The simulator passes them unencoded. docs/internals/routing.md explains the numbered rules.
 *
 * Fields are strings, non-negative integers below 2^53, booleans, bytes, or arrays of such records.
 */

import type { HistoryDataFrame, HistoryRulesFrame, ReplicaState, ReportProgress, ReportRequest } from './history.js';
import type { PresenceFrame } from './presence.js';

/**
 * A member's gossiped state. A member raises `incarnation` to refute a suspicion (SWIM) and `gen` to refute its death.
 */
export interface MemberRecord {
  readonly nodeId: string;
  /** The instance ID: a random 31-bit number that identifies one run of the process. */
  readonly boot: number;
  readonly gen: number;
  readonly incarnation: number;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  /**
   * A `leaving` member is in the view but owns no channels. A joining node also has this role until it has a session
   * with every member.
   */
  readonly role: 'full' | 'leaving';
  /** The host:port that peers dial. */
  readonly address: string;
  /** The host:port of the node's HTTP API, for operators and tools. May be empty. */
  readonly api: string;
  readonly version: string;
  /** The node that suspects this member or declared it dead, or empty. Lifeguard counts independent accusers. */
  readonly accuser: string;
  /** The failure domain. It is fixed for the life of the process, like the next two fields. */
  readonly zone: string;
  /** The `node.role` setting. */
  readonly configuredRole: string;
  /** The `cluster.ring` settings (peers/ring-settings.ts). */
  readonly ring: string;
}

/** Identifies one generation of one process. */
export interface Identity {
  readonly nodeId: string;
  readonly boot: number;
  readonly gen: number;
}

// ── Control lane: sessions ──
/** The dialer's first frame on a link. */
export interface Hello {
  readonly kind: 'hello';
  readonly protocolMin: number;
  readonly protocolMax: number;
  readonly self: MemberRecord;
  readonly digest: string;
  readonly members: readonly MemberRecord[];
  /**
   * The session number. Of two sessions between the same processes, the one with the higher number is newer. HELLO
   * proposes a number higher than any that the dialer has seen. ACCEPT sets the final number, which is also higher than
   * any that the accepting node has proposed. The number is odd if the node with the lower ID dialed.
   */
  readonly session: number;
  /** The epoch and sequence number of the last sequenced frame received from the peer, or 0 and 0 (rule 16). */
  readonly lastEpoch: number;
  readonly lastReceived: number;
  /** True if the sender has passed its join gate. */
  readonly ready: boolean;
  /** The protocol features that the sender supports (features.ts). */
  readonly features: readonly string[];
}
/** The response to HELLO that opens the session. It precedes all other frames of the session. */
export interface Accept extends Omit<Hello, 'kind'> {
  readonly kind: 'accept';
}
/** The response to HELLO or ACCEPT that refuses the session. */
export interface Reject {
  readonly kind: 'reject';
  /**
   * Why the session is refused:
   * - `accused`: the identity was declared dead.
   * - `redirect`: the sender has dialed too and has the lower node ID.
   * - `duplicate`: a newer session exists or existed.
   * - `protocol`: there is no common protocol version.
   * - `name`: another running process has that node ID.
   */
  readonly reason: 'accused' | 'redirect' | 'duplicate' | 'protocol' | 'self' | 'name';
  readonly text: string;
  /** The sender's member records. For `accused` and `name`, they include the record that caused the rejection. */
  readonly members: readonly MemberRecord[];
}
/** Sent by a leaving node to each member, which then stops sending to it (rule 18). */
export interface Goodbye {
  readonly kind: 'goodbye';
  readonly members: readonly MemberRecord[];
  /** True if the sender could not hand over its channels, so pattern subscribers may miss its last messages. */
  readonly hasUndelivered: boolean;
}
/** The response to GOODBYE. The last sequence number sent tells the leaving node which frames are still in flight. */
export interface GoodbyeAck {
  readonly kind: 'goodbyeAck';
  readonly lastSent: number;
}

// ── Control lane: membership (SWIM) ──
export interface Ping {
  readonly kind: 'ping';
  readonly seq: number;
  readonly updates: readonly MemberRecord[];
}
export interface PingAck {
  readonly kind: 'pingAck';
  readonly seq: number;
  readonly updates: readonly MemberRecord[];
}
export interface PingRequest {
  readonly kind: 'pingRequest';
  readonly seq: number;
  readonly target: string;
  readonly updates: readonly MemberRecord[];
}
/** Reports that an indirect probe timed out. This shows the requester that its own network is healthy (Lifeguard). */
export interface PingNack {
  readonly kind: 'pingNack';
  readonly seq: number;
}
export interface Gossip {
  readonly kind: 'gossip';
  readonly updates: readonly MemberRecord[];
}
/** A full state exchange. If `reply` is false, the receiver responds with its own state. */
export interface State {
  readonly kind: 'state';
  readonly reply: boolean;
  readonly members: readonly MemberRecord[];
}

// ── Control lane: views and interest ──
/**
 * Announces the sender's view. `members` has only the records that changed since they were last sent in this session.
 */
export interface Announce {
  readonly kind: 'announce';
  readonly digest: string;
  readonly members: readonly MemberRecord[];
}
/** Acknowledges the announced digest. `members` is a delta as in Announce, so both sides learn each other's members. */
export interface AnnounceAck {
  readonly kind: 'announceAck';
  readonly digest: string;
  readonly members: readonly MemberRecord[];
}
/**
 * The sync barrier: the sender has registered all its interest in the channels that the receiver owns in view `digest`.
 */
export interface Sync {
  readonly kind: 'sync';
  readonly digest: string;
}
/**
 * Registers or unregisters the sender's interest in channels. Registrations are numbered consecutively within a
 * session.
 */
export interface Register {
  readonly kind: 'register';
  /** The number of the first registration in this frame. */
  readonly first: number;
  /** Channel names or pattern names (pattern.ts). */
  readonly channels: readonly string[];
  /** The ascending indexes of the entries in `channels` that are unregistered. */
  readonly off: readonly number[];
}
export interface RegisterAck {
  readonly kind: 'registerAck';
  /** Ranges of acknowledged registrations, as pairs of (first registration number, count). */
  readonly runs: readonly number[];
}

// ── Control lane: lookups and leases ──
/** Asks an owner which nodes are interested in `channel`. `digest` is the requester's view (rule 6). */
export interface Lookup {
  readonly kind: 'lookup';
  readonly id: number;
  readonly channel: string;
  readonly digest: string;
  /** True if the requester wants to cache the response (rule 9). */
  readonly lease: boolean;
}
export interface LookupAnswer {
  readonly kind: 'lookupAnswer';
  readonly id: number;
  /** The responder's view. */
  readonly digest: string;
  /** False if the views differ or the responder does not own the channel. `nodes` is then empty. */
  readonly valid: boolean;
  readonly nodes: readonly string[];
  /** How long the requester may cache the response, measured from when it sent the lookup. 0 means no lease. */
  readonly leaseMs: number;
}
/** Tells a lease holder that `nodeId` gained or lost interest in the channel. */
export interface LeaseUpdate {
  readonly kind: 'leaseUpdate';
  readonly id: number;
  readonly channel: string;
  readonly nodeId: string;
  readonly on: boolean;
}
/** Tells a lease holder to drop all leases granted by the sender. */
export interface LeaseRevoke {
  readonly kind: 'leaseRevoke';
  readonly id: number;
}
/** Acknowledges a LeaseUpdate or LeaseRevoke. */
export interface LeaseAck {
  readonly kind: 'leaseAck';
  readonly id: number;
}

// ── Both lanes: relaying around a broken link (rule 15) ──
/** Carries frames of a session between `from` and `to` through a third node. */
export interface Relay {
  readonly kind: 'relay';
  readonly from: string;
  readonly to: string;
  readonly lane: 'control' | 'data';
  readonly frames: readonly Frame[];
}
/** Ends the relayed session between `from` and `to`. */
export interface RelayEnd {
  readonly kind: 'relayEnd';
  readonly from: string;
  readonly to: string;
}

// ── Data lane ──
/** The first data frame of every session. It gives the sender's sequence epoch and next sequence number (rule 16). */
export interface SequenceStart {
  readonly kind: 'sequenceStart';
  readonly epoch: number;
  readonly first: number;
}
/**
 * A published message. `seq` numbers the sequenced frames from the sender to this peer, and PublishAck refers to it.
 */
export interface Publish {
  readonly kind: 'publish';
  readonly seq: number;
  readonly channel: string;
  readonly binary: boolean;
  readonly data: Uint8Array;
  /** The message's position on a channel with history. `epoch` is empty on other channels. */
  readonly epoch: string;
  readonly offset: number;
  readonly headers: string;
}
/**
 * Reports that the sender dropped `count` messages for this peer since the last report (rule 14). `channels` lists the
 * affected channels, and is empty if there are too many to list.
 */
export interface Dropped {
  readonly kind: 'dropped';
  readonly seq: number;
  readonly count: number;
  readonly channels: readonly string[];
}
/**
 * Delivery counts for the sequenced frames starting at `seq`, as triples of (number of consecutive frames, successes
 * per frame, failures per frame).
 */
export interface PublishAck {
  readonly kind: 'publishAck';
  readonly seq: number;
  readonly counts: readonly number[];
}
/** A request to the node. `op` selects the handler, which defines the format of `body`. */
export interface RpcRequest {
  readonly kind: 'rpcRequest';
  readonly id: number;
  readonly op: string;
  readonly body: Uint8Array;
}
export interface RpcResponse {
  readonly kind: 'rpcResponse';
  readonly id: number;
  readonly ok: boolean;
  readonly body: Uint8Array;
}
/** A health check of the data lane. The receiver responds with CanaryEcho. */
export interface Canary {
  readonly kind: 'canary';
  readonly id: number;
}
export interface CanaryEcho {
  readonly kind: 'canaryEcho';
  readonly id: number;
}

export type MembershipFrame = Ping | PingAck | PingRequest | PingNack | Gossip | State;
export type ControlFrame =
  | Hello
  | Accept
  | Reject
  | Goodbye
  | GoodbyeAck
  | MembershipFrame
  | Announce
  | AnnounceAck
  | Sync
  | Register
  | RegisterAck
  | Lookup
  | LookupAnswer
  | LeaseUpdate
  | LeaseRevoke
  | LeaseAck
  | Relay
  | RelayEnd
  | HistoryRulesFrame
  | ReplicaState
  | ReportProgress
  | ReportRequest;
export type NumberedFrame = Publish | Dropped;
/** A Relay frame travels on the same lane as the frames that it carries. */
export type DataFrame =
  | SequenceStart
  | NumberedFrame
  | PublishAck
  | RpcRequest
  | RpcResponse
  | Canary
  | CanaryEcho
  | Relay
  | HistoryDataFrame
  | PresenceFrame;
export type Frame = ControlFrame | DataFrame;
export type FrameKind = Frame['kind'];
