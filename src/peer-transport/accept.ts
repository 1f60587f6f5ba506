/**
 * The listener side of the link handshake. The control stream sends a greeting, receives a challenge and sends a proof,
 * and then a data stream joins it. A rejected dialer receives the reason, which never reveals this node's identity.
 * Both sides log it.
 */
import { randomInt } from 'node:crypto';
import { status as Status } from '@grpc/grpc-js';
import { readBatch } from '../wire/batch.js';
import type { LinkFrame } from '../wire/frame-registry.js';
import { MalformedBatch } from '../wire/protobuf.js';
import { ChannelInterner } from '../wire/string-interner.js';
import type { LocalIdentity } from './dial.js';
import {
  newNonce,
  prove,
  provenKey,
  type Refusal,
  refusal,
  type Transcript,
  validateGreeting,
  verifyProof,
  WRONG_SECRET,
} from './handshake.js';
import type { Keys } from './key-derivation.js';
import { type GrpcStream, Lane } from './lane.js';
import type { Lanes } from './link.js';
import type { LinkLimits } from './options.js';

export interface AcceptOutcome {
  opened(peer: string, lanes: Lanes, remotes: readonly string[]): void;
  /** `peer` is the node ID that the dialer claimed, or '' if it sent none. */
  denied(remote: string, peer: string, why: string): void;
}

interface PendingLink {
  readonly control: Lane;
  readonly remote: string;
  /** The handshake so far. It includes this node's ID only after the dialer has authenticated. */
  transcript: Transcript;
  /** The keys that were current when the greeting arrived. */
  readonly keys: Keys;
  /** The key that the dialer has proved it knows, or null before the proof. */
  key: Uint8Array | null;
}

const INVALID_HANDSHAKE = refusal('sent an invalid peer handshake');

export class LinkAcceptor {
  /** Control streams that have sent a greeting but have no data stream yet, by link number. */
  private readonly pendingLinks = new Map<number, PendingLink>();
  private readonly names = new ChannelInterner();

  constructor(
    private readonly self: LocalIdentity,
    private readonly limits: LinkLimits,
    private readonly outcome: AcceptOutcome,
  ) {}

  /**
   * Starts the handshake on a new stream, or rejects it if `problem` is set. The listener enforces the handshake
   * timeout.
   */
  accept(lane: 'control' | 'data', stream: GrpcStream, remote: string, problem: string | null): void {
    if (problem !== null) {
      this.deny(stream, remote, '', refusal(problem));
      return;
    }
    let pending: PendingLink | null = null;
    const newLane = new Lane(stream, this.limits, {
      batch: (bytes) => {
        const frame = this.read(bytes);
        if (lane === 'control') {
          if (frame?.kind === 'greeting' && pending === null) pending = this.onGreeting(frame, newLane, stream, remote);
          else if (frame?.kind === 'proof' && pending !== null) this.onProof(frame.proofs, pending, stream);
          else this.deny(stream, remote, pending?.transcript.dialer ?? '', INVALID_HANDSHAKE);
        } else if (frame?.kind === 'join') this.onJoin(frame, newLane, stream, remote);
        else this.deny(stream, remote, '', INVALID_HANDSHAKE);
      },
      sent: () => {},
      drained: () => {},
      ended: () => {
        if (pending !== null) this.pendingLinks.delete(pending.transcript.link);
      },
    });
  }

  private read(bytes: Buffer): LinkFrame | null {
    try {
      const frames = readBatch(bytes, 'link', this.names, 4096);
      return frames.length === 1 ? (frames[0] as LinkFrame) : null;
    } catch (error) {
      if (!(error instanceof MalformedBatch)) throw error;
      return null;
    }
  }

  private onGreeting(
    greeting: LinkFrame & { kind: 'greeting' },
    control: Lane,
    stream: GrpcStream,
    remote: string,
  ): PendingLink | null {
    const problem = validateGreeting(greeting, this.self.clusterName);
    if (problem !== null) {
      this.deny(stream, remote, greeting.nodeId, problem);
      return null;
    }
    const nonce = newNonce();
    // The link number must be unpredictable, because a join frame refers to it.
    const link = randomInt(1, 2 ** 47);
    const transcript: Transcript = {
      cluster: this.self.clusterName,
      dialer: greeting.nodeId,
      listener: '',
      dialerNonce: Uint8Array.prototype.slice.call(greeting.nonce),
      listenerNonce: nonce,
      link,
    };
    control.sendAlone({ kind: 'challenge', nonce, link });
    const pending: PendingLink = { control, remote, transcript, keys: this.self.keys, key: null };
    this.pendingLinks.set(link, pending);
    return pending;
  }

  private onProof(proofs: readonly Uint8Array[], pending: PendingLink, stream: GrpcStream): void {
    const key = pending.key === null ? provenKey(proofs, pending.keys, 'dialer control', pending.transcript) : null;
    if (key === null) {
      this.pendingLinks.delete(pending.transcript.link);
      this.deny(stream, pending.remote, pending.transcript.dialer, refusal(WRONG_SECRET));
      return;
    }
    pending.key = key;
    pending.transcript = { ...pending.transcript, listener: this.self.nodeId };
    pending.control.sendAlone(this.welcome(key, 'listener control', pending.transcript));
  }

  private onJoin(join: LinkFrame & { kind: 'join' }, data: Lane, stream: GrpcStream, remote: string): void {
    const pending = this.pendingLinks.get(join.link);
    const key = pending?.key ?? null;
    if (pending === undefined || key === null || !verifyProof(join.proof, key, 'dialer data', pending.transcript)) {
      this.deny(stream, remote, pending?.transcript.dialer ?? '', refusal('tried to join a link that it did not open'));
      return;
    }
    this.pendingLinks.delete(join.link);
    for (const lane of [pending.control, data]) lane.peerFrameBytes = join.maxFrameBytes;
    data.sendAlone(this.welcome(key, 'listener data', pending.transcript));
    this.outcome.opened(pending.transcript.dialer, { control: pending.control, data }, [pending.remote, remote]);
  }

  private welcome(key: Uint8Array, step: 'listener control' | 'listener data', transcript: Transcript): LinkFrame {
    return {
      kind: 'welcome',
      nodeId: this.self.nodeId,
      proof: prove(key, step, transcript),
      maxFrameBytes: this.limits.maxFrameBytes,
    };
  }

  private deny(stream: GrpcStream, remote: string, peer: string, why: Refusal): void {
    const text = `this node ${why.sent}`;
    stream.emit('error', Object.assign(new Error(text), { code: Status.PERMISSION_DENIED, details: text }));
    this.outcome.denied(remote, peer, why.logged);
  }
}
