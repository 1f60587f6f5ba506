/**
 * Sends read requests to a channel's current leader, and retries until it responds or the request times out. Identical
 * requests made in the same tick are sent once.
 */

import type { CoreContext } from '../../context.js';
import type { ReadAnswer } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import type { History } from '../history.js';
import type { ReadReply, ReadRequest } from '../replication/read-handler.js';

interface PendingRead {
  readonly request: ReadRequest;
  readonly deadline: number;
  readonly done: ((answer: ReadReply | null) => void)[];
  /** The ID of the attempt in flight, or 0. */
  id: number;
  to: Peer | null;
  session: Session | null;
}

const RETRY_MS = 30;

export class Reader {
  private readonly questions = new Set<PendingRead>();
  private readonly underWay = new Map<number, PendingRead>();
  /** The reads started in this tick, by request key. */
  private fresh = new Map<string, PendingRead>();
  private lastId = 0;
  private ticking = false;

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  get waiting(): number {
    return this.questions.size;
  }

  /** Calls `done` asynchronously with the response, or with null on timeout. */
  read(request: ReadRequest, done: (answer: ReadReply | null) => void): void {
    const { channel, what, epoch, offset, limit } = request;
    const key = `${what} ${epoch} ${offset} ${limit} ${channel}`;
    const same = this.fresh.get(key);
    // A read that `retry` sent early may already be finished.
    if (same !== undefined && this.questions.has(same)) {
      same.done.push(done);
      return;
    }
    const deadline = this.context.clock.now() + this.context.tuning.subscribeTimeoutMs;
    const question: PendingRead = { request, deadline, done: [done], id: 0, to: null, session: null };
    this.questions.add(question);
    this.fresh.set(key, question);
    if (this.fresh.size === 1) this.context.clock.defer(this.sendFresh);
    if (!this.ticking) this.tick();
  }

  private readonly sendFresh = (): void => {
    const { fresh } = this;
    this.fresh = new Map();
    for (const question of fresh.values()) this.send(question);
  };

  private send(question: PendingRead): void {
    if (question.id !== 0 || !this.questions.has(question)) return;
    const sequencer = this.history.replicasOf(question.request.channel)[0];
    if (sequencer === undefined) return;
    if (sequencer !== this.context.selfId) return this.sendTo(question, this.history.peers.find(sequencer));
    const id = this.number(question, null);
    this.history.readHandler.read(question.request, (answer) => this.onReply(id, answer));
  }

  private sendTo(question: PendingRead, peer: Peer | undefined): void {
    if (!peer?.session) return;
    const id = this.number(question, peer);
    peer.outbox.sendUnsequenced({ kind: 'read', id, ...question.request });
  }

  private number(question: PendingRead, peer: Peer | null): number {
    question.id = ++this.lastId;
    question.to = peer;
    question.session = peer?.session ?? null;
    this.underWay.set(question.id, question);
    return question.id;
  }

  onAnswer(peer: Peer, { kind: _, id, ...answer }: ReadAnswer): void {
    if (this.underWay.get(id)?.session === peer.session) this.onReply(id, answer);
  }

  private onReply(id: number, answer: ReadReply): void {
    const question = this.underWay.get(id);
    if (question === undefined) return;
    this.underWay.delete(id);
    question.id = 0;
    // A refusal means that the node is not the leader at the moment. The next tick retries.
    if (answer.outcome !== 'refused') this.end(question, answer);
  }

  private end(question: PendingRead, answer: ReadReply | null): void {
    this.underWay.delete(question.id);
    if (this.questions.delete(question)) for (const done of question.done) done(answer);
  }

  /**
   * Resends the reads whose leader or session has changed. If `peer` is not null, only reads sent to that peer are
   * cancelled.
   */
  retry(peer: Peer | null): void {
    for (const question of this.questions) {
      if (question.id === 0 || (peer !== null && question.to !== peer)) continue;
      const isSame = question.to !== null && question.to.session === question.session;
      const sequencer = this.history.replicasOf(question.request.channel)[0];
      if (isSame && question.to!.nodeId === sequencer) continue;
      if (question.to === null && sequencer === this.context.selfId) continue;
      this.underWay.delete(question.id);
      question.id = 0;
    }
    for (const question of [...this.questions]) this.send(question);
  }

  private tick(): void {
    this.ticking = true;
    this.context.clock.after(RETRY_MS, () => {
      const now = this.context.clock.now();
      for (const question of [...this.questions]) {
        if (question.deadline <= now) this.end(question, null);
        else this.send(question);
      }
      this.ticking = this.questions.size > 0;
      if (this.ticking) this.tick();
    });
  }

  stop(): void {
    for (const question of [...this.questions]) this.end(question, null);
  }
}
