/** Request and response between nodes, with a timeout. The caller defines the meaning of `op` and the body. */
import type { RpcRequest, RpcResponse } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import type { RpcOutcome } from '../message.js';
import type { Clock } from '../ports.js';
import { timeoutAfterIo } from '../util/timeout.js';
import type { Peer } from './peer.js';

export type RpcHandler = (body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void) => void;

/** A request that is waiting for its response. */
interface Question {
  readonly peer: Peer;
  readonly bytes: number;
  readonly deadline: number;
  readonly done: (outcome: RpcOutcome) => void;
}

const decoder = new TextDecoder();
const encoder = new TextEncoder();

export class PeerRpc {
  private readonly answerers = new Map<string, RpcHandler>();
  /** Pending requests by ID, oldest first. */
  private readonly questions = new Map<number, Question>();
  /** The number and total size of the pending requests to each peer. */
  private readonly openOf = new Map<Peer, { count: number; bytes: number }>();
  private lastId = 0;
  private timing = false;

  constructor(
    private readonly clock: Clock,
    /** `queueBytes` limits the pending request bytes per peer. The last accepted request may exceed it. */
    private readonly limits: Pick<Tuning, 'askTimeoutMs' | 'maxAsks' | 'queueBytes'>,
  ) {}

  handle(op: string, fn: RpcHandler): void {
    this.answerers.set(op, fn);
  }

  /** Sends a request. `done` is called exactly once, and never synchronously. */
  request(peer: Peer, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void {
    const open = this.openOf.get(peer) ?? { count: 0, bytes: 0 };
    if (peer.session === null) return this.refuse(done, 'unreachable', `no session with ${peer.nodeId}`);
    if (open.count >= this.limits.maxAsks || open.bytes >= this.limits.queueBytes)
      return this.refuse(done, 'queue_full', `request queue for ${peer.nodeId} is full (${open.count} requests, ${open.bytes} bytes)`);
    open.count++;
    open.bytes += body.length;
    this.openOf.set(peer, open);
    const id = ++this.lastId;
    this.questions.set(id, { peer, bytes: body.length, deadline: this.clock.now() + this.limits.askTimeoutMs, done });
    peer.outbox.sendUnsequenced({ kind: 'rpcRequest', id, op, body });
    if (!this.timing) this.time(this.limits.askTimeoutMs);
  }

  /** Sends a request to this node's own handler. */
  requestSelf(op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void {
    this.clock.defer(() =>
      this.give(op, body, (ok, answer) =>
        done(ok ? { ok, body: answer } : { ok, reason: 'refused', text: decoder.decode(answer) }),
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
    const reply = (ok: boolean, answer: Uint8Array): void => {
      if (peer.session === session) peer.outbox.sendUnsequenced({ kind: 'rpcResponse', id, ok, body: answer });
    };
    try {
      this.give(op, body, reply);
    } catch (error) {
      reply(false, encoder.encode(`cannot handle request "${op}": ${(error as Error).message}`));
    }
  }

  private give(op: string, body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void): void {
    const answerer = this.answerers.get(op);
    if (answerer === undefined) return reply(false, encoder.encode(`unknown request "${op}"`));
    let replied = false;
    answerer(body, (ok, answer) => {
      if (!replied) reply(ok, answer);
      replied = true;
    });
  }

  onResponse({ id, ok, body }: RpcResponse): void {
    this.end(id, ok ? { ok, body } : { ok, reason: 'refused', text: decoder.decode(body) });
  }

  sessionLost(peer: Peer): void {
    const outcome = { ok: false, reason: 'unreachable', text: `lost the session with ${peer.nodeId}` } as const;
    for (const [id, question] of [...this.questions]) if (question.peer === peer) this.end(id, outcome);
  }

  private end(id: number, outcome: RpcOutcome): void {
    const question = this.questions.get(id);
    if (question === undefined) return;
    this.questions.delete(id);
    const open = this.openOf.get(question.peer)!;
    open.bytes -= question.bytes;
    if (--open.count === 0) this.openOf.delete(question.peer);
    question.done(outcome);
  }

  /** Starts the single timeout timer. One is enough because requests are stored in deadline order. */
  private time(ms: number): void {
    this.timing = true;
    timeoutAfterIo(this.clock, ms, () => {
      const now = this.clock.now();
      for (const [id, { peer, deadline }] of this.questions) {
        if (deadline > now) return this.time(deadline - now);
        this.end(id, { ok: false, reason: 'timeout', text: `request to ${peer.nodeId} timed out` });
      }
      this.timing = false;
    });
  }
}
