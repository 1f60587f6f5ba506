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
import type { Introduction } from './dial.js';
import {
  newNonce,
  prove,
  provenKey,
  proves,
  type Refusal,
  refusal,
  type Transcript,
  validateGreeting,
  WRONG_SECRET,
} from './handshake.js';
import type { Keys } from './key-derivation.js';
import { type GrpcStream, Lane } from './lane.js';
import type { Lanes } from './link.js';
import type { LinkLimits } from './options.js';

export interface ArrivalOutcome {
  opened(peer: string, lanes: Lanes, remotes: readonly string[]): void;
  /** `peer` is the node ID that the dialer claimed, or '' if it sent none. */
  denied(remote: string, peer: string, why: string): void;
}

interface Half {
  readonly control: Lane;
  readonly remote: string;
  /** The handshake so far. It includes this node's ID only after the dialer has authenticated. */
  said: Transcript;
  /** The keys that were current when the greeting arrived. */
  readonly keys: Keys;
  /** The key that the dialer has proved it knows, or null before the proof. */
  key: Uint8Array | null;
}

const NO_PEER = refusal('sent an invalid peer handshake');

export class LinkAcceptor {
  /** Control streams that have sent a greeting but have no data stream yet, by link number. */
  private readonly halves = new Map<number, Half>();
  private readonly names = new ChannelInterner();

  constructor(
    private readonly self: Introduction,
    private readonly limits: LinkLimits,
    private readonly outcome: ArrivalOutcome,
  ) {}

  /**
   * Starts the handshake on a new stream, or rejects it if `problem` is set. The listener enforces the handshake
   * timeout.
   */
  arrived(lane: 'control' | 'data', stream: GrpcStream, remote: string, problem: string | null): void {
    if (problem !== null) {
      this.deny(stream, remote, '', refusal(problem));
      return;
    }
    let half: Half | null = null;
    const begun = new Lane(stream, this.limits, {
      batch: (bytes) => {
        const frame = this.read(bytes);
        if (lane === 'control') {
          if (frame?.kind === 'greeting' && half === null) half = this.greeted(frame, begun, stream, remote);
          else if (frame?.kind === 'proof' && half !== null) this.proved(frame.proofs, half, stream);
          else this.deny(stream, remote, half?.said.dialer ?? '', NO_PEER);
        } else if (frame?.kind === 'join') this.joined(frame, begun, stream, remote);
        else this.deny(stream, remote, '', NO_PEER);
      },
      sent: () => {},
      drained: () => {},
      ended: () => {
        if (half !== null) this.halves.delete(half.said.link);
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

  private greeted(
    greeting: LinkFrame & { kind: 'greeting' },
    control: Lane,
    stream: GrpcStream,
    remote: string,
  ): Half | null {
    const problem = validateGreeting(greeting, this.self.clusterName);
    if (problem !== null) {
      this.deny(stream, remote, greeting.nodeId, problem);
      return null;
    }
    const nonce = newNonce();
    // The link number must be unpredictable, because a join frame refers to it.
    const link = randomInt(1, 2 ** 47);
    const said: Transcript = {
      cluster: this.self.clusterName,
      dialer: greeting.nodeId,
      listener: '',
      dialerNonce: Uint8Array.prototype.slice.call(greeting.nonce),
      listenerNonce: nonce,
      link,
    };
    control.say({ kind: 'challenge', nonce, link });
    const half: Half = { control, remote, said, keys: this.self.keys, key: null };
    this.halves.set(link, half);
    return half;
  }

  private proved(proofs: readonly Uint8Array[], half: Half, stream: GrpcStream): void {
    const key = half.key === null ? provenKey(proofs, half.keys, 'dialer control', half.said) : null;
    if (key === null) {
      this.halves.delete(half.said.link);
      this.deny(stream, half.remote, half.said.dialer, refusal(WRONG_SECRET));
      return;
    }
    half.key = key;
    half.said = { ...half.said, listener: this.self.nodeId };
    half.control.say(this.welcome(key, 'listener control', half.said));
  }

  private joined(join: LinkFrame & { kind: 'join' }, data: Lane, stream: GrpcStream, remote: string): void {
    const half = this.halves.get(join.link);
    const key = half?.key ?? null;
    if (half === undefined || key === null || !proves(join.proof, key, 'dialer data', half.said)) {
      this.deny(stream, remote, half?.said.dialer ?? '', refusal('tried to join a link that it did not open'));
      return;
    }
    this.halves.delete(join.link);
    data.say(this.welcome(key, 'listener data', half.said));
    this.outcome.opened(half.said.dialer, { control: half.control, data }, [half.remote, remote]);
  }

  private welcome(key: Uint8Array, step: 'listener control' | 'listener data', said: Transcript): LinkFrame {
    return { kind: 'welcome', nodeId: this.self.nodeId, proof: prove(key, step, said) };
  }

  private deny(stream: GrpcStream, remote: string, peer: string, why: Refusal): void {
    const text = `this node ${why.told}`;
    stream.emit('error', Object.assign(new Error(text), { code: Status.PERMISSION_DENIED, details: text }));
    this.outcome.denied(remote, peer, why.logged);
  }
}
