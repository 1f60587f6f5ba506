/**
 * The dialer side of the link handshake. It opens two connections to one address, authenticates on the first, and joins
 * the second to it. The result is a pair of open lanes or an error.
 */
import { connect, type Socket } from 'node:net';
import { Client, status as Status } from '@grpc/grpc-js';
import type { LinkEnd } from '../core/ports.js';
import { isError } from '../errors.js';
import { hostResolver } from '../net/host-resolver.js';
import { setIoTimeout } from '../runtime/timers.js';
import { readBatch } from '../wire/batch.js';
import type { LinkFrame } from '../wire/frame-registry.js';
import { MalformedBatch } from '../wire/protobuf.js';
import { ChannelInterner } from '../wire/string-interner.js';
import { AbortableTarget } from './abortable-target.js';
import type { Certificates } from './certificates.js';
import { DialCredentials } from './credentials.js';
import {
  HANDSHAKE_VERSION,
  newNonce,
  prove,
  provenKey,
  type Transcript,
  validateNodeId,
  validateNonce,
  verifyProof,
  WRONG_SECRET,
} from './handshake.js';
import type { Keys } from './key-derivation.js';
import { type GrpcStream, Lane, type StreamEnd } from './lane.js';
import type { Carrier, Lanes } from './link.js';
import { grpcOptions, type LinkLimits } from './options.js';

export const PATHS = { control: '/lumesh.peer.Peer/Control', data: '/lumesh.peer.Peer/Data' } as const;
/** Only host:port addresses are dialed. In particular, gossip must not be able to make a node dial `unix:/…`. */
const ADDRESS = /^(\[[0-9a-fA-F:.%]+\]|[A-Za-z0-9._-]+):[0-9]{1,5}$/;
const MAX_PORT = 65_535;

/** This node's identity in the handshake. */
export interface LocalIdentity {
  readonly clusterName: string;
  readonly nodeId: string;
  /** The current keys. A handshake reads them once, so that a secret rotation does not affect it. */
  readonly keys: Keys;
}

export interface DialOutcome {
  opened(peer: string, carrier: Carrier, lanes: Lanes): void;
  /** `peer` is the authenticated node ID of the listener, or '' if the handshake failed before that. */
  failed(end: LinkEnd, text: string, peer: string): void;
}

const identity = (bytes: Buffer) => bytes;

export class Dial {
  private readonly credentials: DialCredentials;
  private readonly clients: Client[] = [];
  private readonly target: AbortableTarget;
  private readonly names = new ChannelInterner();
  private readonly nonce = newNonce();
  private readonly keys: Keys;
  private readonly cancelTimeout: () => void;
  private transcript: Transcript | null = null;
  /** The key that the listener has proved it knows, or null before the proof. */
  private key: Uint8Array | null = null;
  private control: Lane | null = null;
  private data: Lane | null = null;
  private expects: 'challenge' | 'welcome' | 'data welcome' = 'challenge';
  private probe: Socket | null = null;
  private finished = false;

  constructor(
    private readonly address: string,
    private readonly self: LocalIdentity,
    private readonly limits: LinkLimits,
    certificates: Certificates | null,
    private readonly outcome: DialOutcome,
  ) {
    this.keys = self.keys;
    this.target = new AbortableTarget(address);
    this.credentials = new DialCredentials(certificates?.context ?? null);
    this.cancelTimeout = setIoTimeout(limits.openMs, () =>
      this.fail('unreachable', `no response within ${limits.openMs} ms`),
    );
    if (ADDRESS.test(address)) this.begin();
    else setImmediate(() => this.fail('unreachable', 'invalid address; expected host:port'));
  }

  /** Aborts the dial without calling either outcome callback. */
  cancel(): void {
    this.finished = true;
    this.cancelTimeout();
    this.destroy();
  }

  private begin(): void {
    this.control = this.open('control');
    this.control.sendAlone({
      kind: 'greeting',
      version: HANDSHAKE_VERSION,
      cluster: this.self.clusterName,
      nodeId: this.self.nodeId,
      nonce: this.nonce,
    });
  }

  private open(lane: 'control' | 'data'): Lane {
    const options = { ...grpcOptions(this.limits), ...this.target.options };
    const client = new Client(this.target.name, this.credentials, options);
    this.clients.push(client);
    const stream = client.makeBidiStreamRequest(PATHS[lane], identity, identity) as unknown as GrpcStream;
    const connectionIndex = this.clients.length - 1;
    const events = {
      batch: (bytes: Buffer) => this.batch(bytes),
      sent: () => {},
      drained: () => {},
      ended: (end: StreamEnd) => this.ended(end),
    };
    return new Lane(stream, this.limits, events, (sent) => this.credentials.whenSent(connectionIndex, sent));
  }

  private batch(bytes: Buffer): void {
    if (this.finished) return;
    try {
      for (const frame of readBatch(bytes, 'link', this.names, 4096)) this.onFrame(frame as LinkFrame);
    } catch (error) {
      if (!(error instanceof MalformedBatch)) throw error;
      this.fail('unreachable', `the remote end is not a lumesh peer: ${error.message}`);
    }
  }

  private onFrame(frame: LinkFrame): void {
    if (this.finished) return;
    if (frame.kind === 'challenge' && this.expects === 'challenge') this.onChallenge(frame);
    else if (frame.kind === 'welcome' && this.expects === 'welcome') this.onWelcome(frame);
    else if (frame.kind === 'welcome' && this.expects === 'data welcome') this.onDataWelcome(frame.proof);
    else this.fail('unreachable', `the peer sent ${frame.kind} instead of ${this.expects}`);
  }

  private onChallenge(challenge: LinkFrame & { kind: 'challenge' }): void {
    const problem = validateNonce(challenge.nonce);
    if (problem !== null) {
      this.fail('denied', `the peer ${problem}`);
      return;
    }
    const transcript: Transcript = {
      cluster: this.self.clusterName,
      dialer: this.self.nodeId,
      listener: '',
      dialerNonce: this.nonce,
      listenerNonce: Uint8Array.prototype.slice.call(challenge.nonce),
      link: challenge.link,
    };
    this.transcript = transcript;
    this.expects = 'welcome';
    this.control!.sendAlone({
      kind: 'proof',
      proofs: this.keys.map((key) => prove(key, 'dialer control', transcript)),
    });
  }

  private onWelcome({ nodeId, proof, maxFrameBytes }: LinkFrame & { kind: 'welcome' }): void {
    const transcript: Transcript = { ...this.transcript!, listener: nodeId };
    const key = provenKey([proof], this.keys, 'listener control', transcript);
    const problem = key === null ? WRONG_SECRET : validateNodeId(nodeId);
    if (key === null || problem !== null) {
      this.fail('denied', `the peer ${problem}`);
      return;
    }
    this.transcript = transcript;
    this.key = key;
    this.expects = 'data welcome';
    this.data = this.open('data');
    for (const lane of [this.control!, this.data]) lane.peerFrameBytes = maxFrameBytes;
    this.data.sendAlone({
      kind: 'join',
      link: transcript.link,
      proof: prove(key, 'dialer data', transcript),
      maxFrameBytes: this.limits.maxFrameBytes,
    });
  }

  private onDataWelcome(proof: Uint8Array): void {
    if (verifyProof(proof, this.key!, 'listener data', this.transcript!)) this.opened();
    else this.fail('denied', `the peer ${WRONG_SECRET}`);
  }

  private opened(): void {
    this.finished = true;
    this.cancelTimeout();
    const socket = this.credentials.sockets[0];
    const carrier: Carrier = {
      remote: `${socket.remoteAddress}:${socket.remotePort}`,
      release: () => this.release(),
      destroy: () => this.credentials.destroySockets(),
    };
    this.outcome.opened(this.transcript!.listener, carrier, { control: this.control!, data: this.data! });
  }

  private ended(end: StreamEnd): void {
    const { tlsProblem } = this.credentials;
    if (end.code === Status.PERMISSION_DENIED) this.fail('denied', end.text);
    else if (tlsProblem !== null) this.fail('denied', `TLS: ${tlsProblem}`);
    else if (end.code === Status.UNIMPLEMENTED) this.fail('unreachable', 'the remote end is not a lumesh peer');
    else if (this.credentials.sockets.length > 0) this.fail('unreachable', reasonOf(end.text));
    else this.diagnose(reasonOf(end.text));
  }

  /**
   * Finds out whether the address refuses connections, which allows this node to start a new cluster. grpc-js reports a
   * failed connection only as text, so this method connects once more to get the system's error code.
   */
  private diagnose(text: string): void {
    if (this.finished) return;
    const colon = this.address.lastIndexOf(':');
    const [host, port] = [this.address.slice(0, colon).replace(/^\[|\]$/g, ''), Number(this.address.slice(colon + 1))];
    if (port > MAX_PORT) return this.fail('unreachable', text);
    this.probe = connect({ host, port, lookup: hostResolver.lookup });
    this.probe.on('connect', () => this.fail('unreachable', text));
    this.probe.on('error', (error) => this.fail(isRefusal(error) ? 'refused' : 'unreachable', text));
  }

  private fail(end: LinkEnd, text: string): void {
    if (this.finished) return;
    this.cancel();
    this.outcome.failed(end, text, this.transcript?.listener ?? '');
  }

  private release(): void {
    for (const client of this.clients) client.close();
  }

  private destroy(): void {
    this.release();
    this.credentials.destroySockets();
    this.target.abort();
    this.probe?.destroy();
  }
}

/** A name with several addresses, such as localhost, fails with one error for each. A timeout proves nothing. */
function isRefusal(error: Error): boolean {
  const errors: NodeJS.ErrnoException[] = isError(error, 'AggregateError') ? (error as AggregateError).errors : [error];
  const codes = errors.map(({ code }) => code);
  return codes.includes('ECONNREFUSED') && !codes.includes('ETIMEDOUT');
}

/** Extracts the system error from a grpc-js message, which adds its own text and a timestamp. */
function reasonOf(text: string): string {
  return (
    /Last error: (.*?)(?: \(\d{4}-\d\d-\d\dT|\. Resolution note|$)/s.exec(text)?.[1] ||
    text ||
    'the connection was lost'
  );
}
