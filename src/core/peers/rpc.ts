/** Request and response between nodes, with a timeout. request.ts adds types and encodings. */
import { InvariantError } from '../../errors.js';
import type { RpcRequest, RpcResponse } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import type { RpcFailure, RpcOutcome } from '../message/message.js';
import { recordInternalError } from '../monitoring/internal-error.js';
import type { Ports } from '../ports.js';
import { timeoutAfterIo } from '../util/timeout.js';
import type { Peer } from './peer.js';
import type { PeerTable } from './peer-table.js';

/** A handler throws this error for a request that it does not understand, such as one from a later release. */
export class MalformedRequest extends Error {}

/** With `mayWait`, a request or response may wait briefly to share a write with other frames. */
type Reply = (ok: boolean, body: Uint8Array, mayWait?: boolean) => void;
export type RpcHandler = (body: Uint8Array, reply: Reply) => void;

/** A request that is waiting for its response. */
interface PendingRequest {
  readonly peer: Peer;
  readonly bytes: number;
  readonly deadline: number;
  done: (outcome: RpcOutcome) => void;
}

const decoder = new TextDecoder();
const encoder = new TextEncoder();

const ignore = (): void => {};

export class PeerRpc {
  private readonly handlers = new Map<string, RpcHandler>();
  /** Pending requests by ID, oldest first. */
  private readonly pending = new Map<number, PendingRequest>();
  /** The number and total size of the pending requests to each peer. */
  private readonly usageByPeer = new Map<Peer, { count: number; bytes: number }>();
  private lastId = 0;
  private timerRunning = false;

  constructor(
    readonly peers: PeerTable,
    private readonly ports: Pick<Ports, 'clock' | 'log' | 'meter'>,
    /** `queueBytes` limits the pending request bytes per peer. The last accepted request may exceed it. */
    private readonly limits: Pick<Tuning, 'requestTimeoutMs' | 'maxPendingRequests' | 'queueBytes'>,
  ) {}

  handle(op: string, fn: RpcHandler): void {
    this.handlers.set(op, fn);
  }

  /** Sends a request. `done` is called exactly once, and never synchronously. */
  request(peer: Peer, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void, mayWait = false): void {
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
    this.pending.set(id, {
      peer,
      bytes: body.length,
      deadline: this.ports.clock.now() + this.limits.requestTimeoutMs,
      done,
    });
    this.send(peer, { kind: 'rpcRequest', id, op, body }, mayWait);
    if (!this.timerRunning) this.startTimer(this.limits.requestTimeoutMs);
  }

  /** Like `request`, but takes a node ID, which may be this node's. */
  requestTo(nodeId: string, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void, mayWait = false): void {
    if (nodeId === this.peers.selfId) return this.requestSelf(op, body, done);
    const peer = this.peers.find(nodeId);
    if (peer === undefined) this.refuse(done, 'no_such_node', `no node ${nodeId} in this cluster`);
    else this.request(peer, op, body, done, mayWait);
  }

  private send({ sendQueue }: Peer, frame: RpcRequest | RpcResponse, mayWait: boolean): void {
    if (mayWait) sendQueue.sendWithNext(frame, this.ports.clock);
    else sendQueue.sendUnsequenced(frame);
  }

  private requestSelf(op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void {
    this.ports.clock.defer(() =>
      this.dispatch(op, body, (ok, response) =>
        done(ok ? { ok, body: response } : { ok, reason: 'refused', text: decoder.decode(response) }),
      ),
    );
  }

  /** Fails a request without sending it. */
  refuse(done: (outcome: RpcOutcome) => void, reason: RpcFailure['reason'], text: string): void {
    this.ports.clock.defer(() => done({ ok: false, reason, text }));
  }

  onRequest(peer: Peer, { id, op, body }: RpcRequest): void {
    const { session } = peer;
    this.dispatch(op, body, (ok, response, mayWait = false) => {
      if (peer.session === session) this.send(peer, { kind: 'rpcResponse', id, ok, body: response }, mayWait);
    });
  }

  /**
   * Runs a handler. An exception fails only its request, because the caller may repeat the request on every node. A
   * violated invariant is not contained here, because it puts the node's state in doubt.
   */
  private dispatch(op: string, body: Uint8Array, reply: Reply): void {
    const handler = this.handlers.get(op);
    if (handler === undefined) return reply(false, encoder.encode(`unknown request "${op}"`));
    let replied = false;
    const replyOnce: Reply = (ok, response, mayWait) => {
      if (replied) return;
      replied = true;
      reply(ok, response, mayWait);
    };
    try {
      handler(body, replyOnce);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      const isMalformed = error instanceof MalformedRequest;
      if (!isMalformed) recordInternalError(this.ports, `the handler of the request "${op}"`, error);
      const cause = isMalformed ? error.message : `${this.peers.selfId} had an internal error; see its log`;
      replyOnce(false, encoder.encode(`cannot handle request "${op}": ${cause}`));
    }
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
    // The former hash tables of a Map can keep a deleted entry alive until the next full collection. V8 would then copy
    // everything that the callback refers to into the old generation.
    const { done } = request;
    request.done = ignore;
    done(outcome);
  }

  /** Starts the single timeout timer. One is enough because requests are stored in deadline order. */
  private startTimer(ms: number): void {
    this.timerRunning = true;
    timeoutAfterIo(this.ports.clock, ms, () => {
      const now = this.ports.clock.now();
      for (const [id, { peer, deadline }] of this.pending) {
        if (deadline > now) return this.startTimer(deadline - now);
        this.end(id, { ok: false, reason: 'timeout', text: `request to ${peer.nodeId} timed out` });
      }
      this.timerRunning = false;
    });
  }
}
