/** Request and response between nodes, with a timeout. The caller defines the meaning of `op` and the body. */
import type { RpcRequest, RpcResponse } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import type { RpcOutcome } from '../message.js';
import type { Clock } from '../ports.js';
import { timeoutAfterIo } from '../util/timeout.js';
import type { Peer } from './peer.js';

export type RpcHandler = (body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void) => void;

/** A request that is waiting for its response. */
interface PendingRequest {
  readonly peer: Peer;
  readonly bytes: number;
  readonly deadline: number;
  readonly done: (outcome: RpcOutcome) => void;
}

const decoder = new TextDecoder();
const encoder = new TextEncoder();

export class PeerRpc {
  private readonly handlers = new Map<string, RpcHandler>();
  /** Pending requests by ID, oldest first. */
  private readonly pending = new Map<number, PendingRequest>();
  /** The number and total size of the pending requests to each peer. */
  private readonly usageByPeer = new Map<Peer, { count: number; bytes: number }>();
  private lastId = 0;
  private timerRunning = false;

  constructor(
    private readonly clock: Clock,
    /** `queueBytes` limits the pending request bytes per peer. The last accepted request may exceed it. */
    private readonly limits: Pick<Tuning, 'requestTimeoutMs' | 'maxPendingRequests' | 'queueBytes'>,
  ) {}

  handle(op: string, fn: RpcHandler): void {
    this.handlers.set(op, fn);
  }

  /** Sends a request. `done` is called exactly once, and never synchronously. */
  request(peer: Peer, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void {
    const usage = this.usageByPeer.get(peer) ?? { count: 0, bytes: 0 };
    if (peer.session === null) return this.refuse(done, 'unreachable', `not connected to ${peer.nodeId}`);
    if (usage.count >= this.limits.maxPendingRequests || usage.bytes >= this.limits.queueBytes)
      return this.refuse(
        done,
        'queue_full',
        `request queue for ${peer.nodeId} is full (${usage.count} requests, ${usage.bytes} bytes)`,
      );
    usage.count++;
    usage.bytes += body.length;
    this.usageByPeer.set(peer, usage);
    const id = ++this.lastId;
    this.pending.set(id, { peer, bytes: body.length, deadline: this.clock.now() + this.limits.requestTimeoutMs, done });
    peer.outbox.sendUnsequenced({ kind: 'rpcRequest', id, op, body });
    if (!this.timerRunning) this.startTimer(this.limits.requestTimeoutMs);
  }

  /** Sends a request to this node's own handler. */
  requestSelf(op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void {
    this.clock.defer(() =>
      this.dispatch(op, body, (ok, response) =>
        done(ok ? { ok, body: response } : { ok, reason: 'refused', text: decoder.decode(response) }),
      ),
    );
  }

  refuse(
    done: (outcome: RpcOutcome) => void,
    reason: 'no_such_node' | 'unreachable' | 'queue_full',
    text: string,
  ): void {
    this.clock.defer(() => done({ ok: false, reason, text }));
  }

  /**
   * Handles a peer's request. A handler error becomes an error response, because another version may send a body that
   * this one cannot parse. `requestSelf` does not catch errors, so handler bugs still surface there.
   */
  onRequest(peer: Peer, { id, op, body }: RpcRequest): void {
    const { session } = peer;
    const reply = (ok: boolean, response: Uint8Array): void => {
      if (peer.session === session) peer.outbox.sendUnsequenced({ kind: 'rpcResponse', id, ok, body: response });
    };
    try {
      this.dispatch(op, body, reply);
    } catch (error) {
      reply(false, encoder.encode(`cannot handle request "${op}": ${(error as Error).message}`));
    }
  }

  private dispatch(op: string, body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void): void {
    const handler = this.handlers.get(op);
    if (handler === undefined) return reply(false, encoder.encode(`unknown request "${op}"`));
    let replied = false;
    handler(body, (ok, response) => {
      if (!replied) reply(ok, response);
      replied = true;
    });
  }

  onResponse({ id, ok, body }: RpcResponse): void {
    this.end(id, ok ? { ok, body } : { ok, reason: 'refused', text: decoder.decode(body) });
  }

  sessionLost(peer: Peer): void {
    const outcome = { ok: false, reason: 'unreachable', text: `lost the connection to ${peer.nodeId}` } as const;
    for (const [id, request] of [...this.pending]) if (request.peer === peer) this.end(id, outcome);
  }

  private end(id: number, outcome: RpcOutcome): void {
    const request = this.pending.get(id);
    if (request === undefined) return;
    this.pending.delete(id);
    const usage = this.usageByPeer.get(request.peer)!;
    usage.bytes -= request.bytes;
    if (--usage.count === 0) this.usageByPeer.delete(request.peer);
    request.done(outcome);
  }

  /** Starts the single timeout timer. One is enough because requests are stored in deadline order. */
  private startTimer(ms: number): void {
    this.timerRunning = true;
    timeoutAfterIo(this.clock, ms, () => {
      const now = this.clock.now();
      for (const [id, { peer, deadline }] of this.pending) {
        if (deadline > now) return this.startTimer(deadline - now);
        this.end(id, { ok: false, reason: 'timeout', text: `request to ${peer.nodeId} timed out` });
      }
      this.timerRunning = false;
    });
  }
}
