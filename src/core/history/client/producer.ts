/**
 * Publishes to channels with history. Messages go to the leader in order, and are resent if the leader is lost or
 * refuses them, until they are committed or time out. The leader deduplicates retries by idempotency key or sequence
 * number.
 */

import type { CoreContext } from '../../context.js';
import type { Appended } from '../../frames/history.js';
import type { HistoryRule } from '../../mesh-options.js';
import { bytesOf, type Message, type PublishResult } from '../../message.js';
import type { Peer } from '../../peers/peer.js';
import { Fifo } from '../../util/fifo.js';
import type { History } from '../history.js';
import type { AppendResult } from '../replication/leader-state.js';
import { type PendingPublish, PublishQueue } from './publish-queue.js';

const TICK_MS = 25;
/** The latency histogram samples one in this many publishes. */
const TIMED = 16;

export class Producer {
  waiting = 0;
  private bytes = 0;
  /** The queues of channels that have pending publishes, or had some since the last tick. */
  private readonly lines = new Map<string, PublishQueue>();
  /** Queues with publishes that could not be sent or were refused. */
  private readonly stuck = new Set<PublishQueue>();
  /** Queues that have become empty since the last tick. */
  private resting: PublishQueue[] = [];
  /** Sent publishes, indexed by attempt ID starting at `firstId`. Some have since been resent or finished. */
  private readonly sent = new Fifo<PendingPublish>();
  private firstId = 1;
  /** Pending publishes, oldest first, for expiry. Some may already be finished. */
  private readonly order = new Fifo<PendingPublish>();
  private lastSeq = 0;
  private ticking = false;

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  /**
   * Returns the reason for a refusal, or null. After null, `done` is called once, possibly before this method returns.
   */
  publish(
    message: Message,
    rule: HistoryRule,
    key: string | undefined,
    done: ((result: PublishResult) => void) | null,
  ): string | null {
    const { historyQueue, historyQueueBytes } = this.context.tuning;
    const { channel } = message;
    const bytes = bytesOf(message);
    if (this.waiting >= historyQueue || this.bytes + bytes > historyQueueBytes)
      return `overloaded: ${this.waiting} publishes are waiting for history replication`;
    let line = this.lines.get(channel);
    if (line === undefined) {
      line = new PublishQueue(channel);
      this.lines.set(channel, line);
    }
    const item: PendingPublish = {
      line,
      message,
      rule,
      key: key ?? '',
      seq: ++this.lastSeq,
      began: this.context.clock.now(),
      done,
      id: 0,
      tries: 0,
      before: null,
      next: null,
      isOver: false,
    };
    line.add(item);
    this.order.push(item);
    this.waiting++;
    this.bytes += bytes;
    if (!this.ticking) this.tick();
    if (line.isOpen) this.sendItems(line);
    else if (!line.refused) this.send(line);
    return null;
  }

  // ── sending ──

  /** Sends the unsent publishes in order. Resends all of them if the leader or its session has changed. */
  private send(line: PublishQueue): void {
    const sequencer = this.history.replicasOf(line.channel)[0];
    const peer = sequencer === this.context.selfId ? null : this.history.peers.find(sequencer ?? '');
    if (peer === undefined || peer?.session === null) return void this.stuck.add(line);
    if (!line.isOpen || line.to !== peer) {
      for (const item of line.items()) item.id = 0;
      this.forgetSent();
      line.turnTo(peer, peer?.session ?? null);
    }
    this.sendItems(line);
  }

  private sendItems(line: PublishQueue): void {
    for (let item = line.take(); item !== null; item = line.take()) this.sendItem(item, line.to);
    if (line.refused) this.stuck.add(line);
    else if (this.stuck.size > 0) this.stuck.delete(line);
  }

  private sendItem(item: PendingPublish, peer: Peer | null): void {
    const { key, seq, before, rule } = item;
    const { channel, binary, data, headers = '' } = item.message;
    const id = this.firstId + this.sent.length;
    item.id = id;
    item.tries++;
    this.sent.push(item);
    // Read this at send time, because the previous publish may have finished since this one was queued.
    const after = before?.seq ?? 0;
    const { size, ttlMs } = rule;
    if (peer === null) {
      const answer = (result: AppendResult): void => this.onResult(id, result);
      this.history.leader.append(null, { channel, key, binary, data, seq, after, size, ttlMs, headers }, answer);
    } else
      peer.outbox.sendUnsequenced({ kind: 'append', id, channel, key, binary, data, seq, after, size, ttlMs, headers });
  }

  /** Resends pending publishes to the current leaders after a view or session change. */
  retry(): void {
    for (const line of [...this.lines.values()]) {
      if (this.lines.get(line.channel) !== line) continue;
      if (line.isEmpty) this.lines.delete(line.channel);
      else this.send(line);
    }
  }

  // ── responses ──

  onAppended(peer: Peer, answer: Appended): void {
    if (this.sent.at(answer.id - this.firstId)?.line.to === peer) this.onResult(answer.id, answer);
  }

  private onResult(id: number, { outcome, epoch, offset, success, fail, unconfirmed }: AppendResult): void {
    const item = this.sent.at(id - this.firstId);
    if (item?.id !== id) return;
    item.id = 0;
    this.forgetSent();
    const { line, tries } = item;
    if (outcome === 'refused') {
      line.refused = true;
      this.stuck.add(line);
      return;
    }
    if (epoch === '') {
      const problem = `the position of a message on ${line.channel} is unknown: it was retried after newer messages had replaced it in the history; it may have been delivered`;
      return this.end(item, { success, fail: 1, unconfirmed: [line.to?.nodeId ?? this.context.selfId], problem });
    }
    const position = { epoch, offset };
    if (outcome === 'accepted') return this.end(item, { success, fail, unconfirmed, position });
    if (tries === 1) return this.end(item, { success, fail, unconfirmed, position, known: true });
    // An earlier attempt succeeded, and its delivery counts are lost. Report a failure so that callers who see only
    // `success` and `fail` know that the counts are incomplete (rule 13).
    const sequencer = line.to?.nodeId ?? this.context.selfId;
    this.end(item, { success, fail: Math.max(1, fail), unconfirmed: [sequencer], position });
  }

  /** Removes finished and superseded attempts from the front of `sent`. */
  private forgetSent(): void {
    for (let item = this.sent.first(); item !== undefined && item.id !== this.firstId; item = this.sent.first()) {
      this.sent.shift();
      this.firstId++;
    }
  }

  private end(item: PendingPublish, result: PublishResult): void {
    const { line, message, began, seq, done } = item;
    line.remove(item);
    if (line.isEmpty) this.rest(line);
    // Release finished publishes now, or the garbage collector would keep copying them until the next tick.
    while (this.order.first()?.isOver) this.order.shift();
    this.waiting--;
    this.bytes -= bytesOf(message);
    if (seq % TIMED === 0)
      this.context.meter.observe('history_append_seconds', (this.context.clock.now() - began) / 1000);
    done?.(result);
  }

  /** Keeps an empty queue until the next tick, because another publish on the channel often follows. */
  private rest(line: PublishQueue): void {
    if (this.stuck.delete(line) || !line.isOpen) this.lines.delete(line.channel);
    else if (!line.isResting) {
      line.isResting = true;
      this.resting.push(line);
    }
  }

  private forgetResting(): void {
    const { resting } = this;
    this.resting = [];
    for (const line of resting) {
      line.isResting = false;
      if (line.isEmpty && this.lines.get(line.channel) === line) this.lines.delete(line.channel);
    }
  }

  // ── timeouts ──

  private fail(item: PendingPublish): void {
    const { channel } = item.line;
    const sequencer = this.history.replicasOf(channel)[0] ?? this.context.selfId;
    item.id = 0;
    this.forgetSent();
    this.context.meter.count('history_publishes_failed_total');
    this.end(item, {
      success: 0,
      fail: 1,
      unconfirmed: [sequencer],
      problem: `publish to ${channel} timed out waiting for all replicas (leader: ${sequencer}); the message may still be delivered, and retrying with the same idempotency key is safe`,
    });
  }

  private tick(): void {
    this.ticking = true;
    this.context.clock.after(TICK_MS, () => {
      this.expire(this.context.clock.now() - this.context.tuning.publishTimeoutMs);
      for (const line of [...this.stuck]) if (this.stuck.has(line)) this.send(line);
      this.forgetResting();
      this.ticking = this.waiting > 0;
      if (this.ticking) this.tick();
    });
  }

  /** Fails the publishes that started at or before `until`. */
  private expire(until: number): void {
    for (let item = this.order.first(); item !== undefined; item = this.order.first()) {
      if (!item.isOver && item.began > until) return;
      this.order.shift();
      if (!item.isOver) this.fail(item);
    }
  }

  /** Fails all pending publishes. */
  stop(): void {
    this.expire(Number.POSITIVE_INFINITY);
  }
}
