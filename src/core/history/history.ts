/**
 * The history of channels on one node, as mesh.ts and components.ts hold it: what its parts (workings.ts) are told of views, sessions and
 * frames. docs/history.md has the rules; a node without rules and without a peer that has some has no History at all.
 *
 *   publish:   writer → sequencer → copies → (all keepers have it) → router → follower → subscribers
 *   subscribe: recoveries → (the mesh knows) → reader → answers → replay, then live
 *   view:      keeper tells what it holds → sequencer takes over → copies → head → followers
 */

import type { HistoryDataFrame } from '../frames/history.js';
import type { ControlFrame, DataFrame } from '../frames/index.js';
import type { HistoryRule } from '../mesh-options.js';
import type { HistoryOutcome, Message, Position, PublishResult, Since, SubscribeOutcome } from '../message.js';
import type { Peer } from '../peers/peer.js';
import type { Delivered, Subscriber } from '../ports.js';
import { PagedRead } from './client/extract.js';
import type { HistoryQuery } from './client/query.js';
import { positionAt } from './position.js';
import type { ReadReply } from './replication/read-handler.js';
import { messagesOf, Workings } from './workings.js';

export interface HistoryCounts {
  readonly streams: number;
  readonly entries: number;
  readonly bytes: number;
  readonly leading: number;
  readonly publishesWaiting: number;
  readonly readsWaiting: number;
  readonly recoveriesWaiting: number;
}

/** One node's copy of a channel, for people, tools and the simulator. */
export interface StreamReport {
  readonly channel: string;
  readonly keepers: readonly string[];
  /** This node is its sequencer, and at work. */
  readonly leads: boolean;
  readonly position: Position | null;
  readonly entries: number;
  readonly bytes: number;
  /** Null: this node holds no copy. */
  readonly copy: {
    readonly lineage: readonly { readonly epoch: string; readonly from: number; readonly loose: boolean }[];
    readonly top: number;
    readonly first: number;
  } | null;
}

export class History extends Workings {
  // ── what the node does ──

  /** Whether a history rule matches the channel. The answer does not depend on the state of the cluster. */
  has(channel: string): boolean {
    return this.ruleFor(channel) !== null;
  }
  /** Returns the channel's history rule, or null if it has none. */
  ruleFor(channel: string): HistoryRule | null {
    return this.rules.of(channel);
  }
  /** Now or soon: not where all members leave, unless somebody joins meanwhile. */
  private get hasKeepers(): boolean {
    const { inView, view } = this.parts.peers;
    return !view.ring.isEmpty || inView.some(({ isJoining }) => isJoining);
  }

  publish(
    message: Message,
    rule: HistoryRule,
    key: string | undefined,
    done: ((result: PublishResult) => void) | null,
  ): string | null {
    if (!this.hasKeepers)
      return `not ready: no node can store the history of ${message.channel} because all nodes are shutting down; retry when a node is ready`;
    return this.writer.publish(message, rule, key, done);
  }

  subscribe(
    subscriber: Subscriber,
    channel: string,
    since: Since | null,
    allowDegraded: boolean,
    done: (outcome: SubscribeOutcome) => void,
  ): void {
    if (!this.hasKeepers) return done({ ok: false, reason: 'leaving' });
    this.recoveries.subscribe(subscriber, channel, since, allowDegraded, done);
  }
  /** Ends a subscribe that still recovers. False: there is none. */
  cancel(subscriber: Subscriber, channel: string): boolean {
    return this.recoveries.cancel(subscriber, channel);
  }
  /** Channels on which it still recovers: no message comes there yet, but they are its own. */
  recovering(subscriber: Subscriber): ReadonlySet<string> {
    return this.recoveries.channelsOf(subscriber);
  }

  /** A message with a position, from the sequencer. Patterns get it as it comes; the channel's own subscribers in order, without holes. */
  deliver(message: Message, all: () => Delivered, patterns: (before: Delivered) => Delivered): Delivered {
    const follower = this.followers.find(message.channel);
    return follower === undefined ? all() : patterns(follower.take(message));
  }

  /** The channel has its first local subscriber, or its last one has gone. */
  began(channel: string): void {
    if (this.rules.of(channel) !== null) this.followers.began(channel);
  }
  ended(channel: string): void {
    this.followers.ended(channel);
  }

  /** Of the last message that its subscribers here got; null where there are none, or nobody knows. */
  positionOf(channel: string): Position | null {
    return this.followers.find(channel)?.position ?? null;
  }

  /** What is kept of a channel: after a position, or the newest. `done` is called once. */
  read(channel: string, question: HistoryQuery, done: (outcome: HistoryOutcome) => void): void {
    if (!this.hasKeepers) return done({ ok: false, reason: 'unavailable' });
    const deps = {
      read: this.reader.read.bind(this.reader),
      messages: (answer: ReadReply) => messagesOf(channel, answer),
    };
    const request = this.after(channel, question.since ?? null);
    new PagedRead(deps, request, question, this.tuning.historyHeldBytes, done).start();
  }

  /** Nothing that was published on the channel until now is kept any more. `done(false)`: not all keepers have said so in time. */
  remove(channel: string, done: (isGone: boolean) => void): void {
    if (!this.hasKeepers) return done(false);
    this.reader.read({ ...this.after(channel, null), what: 'remove' }, (answer) => done(answer !== null));
  }

  /** Who is on a channel, as the sequencer of its hidden stream `name` knows. */
  members(
    name: string,
    limit: number,
    done: (position: Position, listing: Uint8Array) => void,
    none: () => void,
  ): void {
    this.reader.read({ ...this.after(name, null), what: 'members', limit }, (answer) => {
      const listing = answer?.entries[0];
      if (answer === null || listing === undefined) none();
      else done(positionAt(answer.lineage, answer.top), listing.data);
    });
  }

  // ── what the node is told ──

  /** A session has begun; before the view is announced in it. */
  sessionBegan(peer: Peer): void {
    if (this.rules.hash !== '') peer.outbox.sendControl({ kind: 'historyRules', hash: this.rules.hash });
    this.writer.retry();
    this.reader.retry(peer);
    if (peer.inView) this.followers.check(peer, null);
  }

  sessionLost(peer: Peer): void {
    this.succession.sessionLost(peer);
    this.agreement.sessionLost(peer);
  }

  viewChanged(): void {
    this.agreement.compare();
    this.succession.viewChanged();
    this.followers.viewChanged();
    this.writer.retry();
    this.reader.retry(null);
  }

  /** The peer announces a view: what it holds it tells anew. */
  announced(peer: Peer): void {
    this.succession.forgetHaves(peer);
  }
  synced(peer: Peer): void {
    this.agreement.compare();
    this.copies.synced(peer.nodeId);
    this.succession.check();
  }
  /** At the end of a turn in which something was heard of views and acknowledgements. */
  check(): void {
    this.succession.check();
  }
  /** The turn ends: what was held back so that it leaves together is handed to the outboxes. */
  gather(): void {
    this.copies.flush();
    this.keeper.flush();
  }
  /** Messages of that peer may have been missed. */
  missed(channel: string | null, peer: Peer): void {
    this.followers.check(peer, channel);
  }
  tellHaves(only: Peer | null): Iterator<null> {
    return this.keeper.reportState(only);
  }

  control(peer: Peer, frame: ControlFrame & { readonly kind: 'historyRules' | 'have' }): void {
    if (frame.kind === 'have') return this.succession.onHave(peer, frame);
    this.agreement.told(peer, frame.hash);
  }

  data(peer: Peer, frame: DataFrame & HistoryDataFrame): void {
    switch (frame.kind) {
      case 'append':
        return this.onAppend(peer, frame);
      case 'appended':
        return this.writer.onAppended(peer, frame);
      case 'store':
        return this.keeper.onStore(peer, frame);
      case 'told':
        return this.keeper.onTold(peer, frame);
      case 'stored':
        return this.copies.onStored(peer, frame);
      case 'forget':
        return this.keeper.onForget(peer, frame);
      case 'forgot': {
        const stream = this.streams.find(frame.channel);
        if (stream?.lead?.epoch === frame.epoch) this.copies.onForgot(stream, stream.lead, peer);
        return;
      }
      case 'pull':
        return this.keeper.onPull(peer, frame);
      case 'pulled':
        return this.succession.onPulled(peer, frame);
      case 'read':
        return this.onRead(peer, frame);
      case 'readAnswer':
        return this.reader.onAnswer(peer, frame);
      case 'head':
        return this.followers.onHead(frame);
    }
  }

  private onAppend(peer: Peer, frame: DataFrame & { readonly kind: 'append' }): void {
    const { session } = peer;
    const { id } = frame;
    this.sequencer.append(peer, frame, ({ outcome, epoch, offset, success, fail, unconfirmed }) => {
      if (peer.session !== session) return;
      peer.outbox.sendUnsequenced({ kind: 'appended', id, outcome, epoch, offset, success, fail, unconfirmed });
    });
  }

  private onRead(peer: Peer, { kind: _, id, ...request }: DataFrame & { readonly kind: 'read' }): void {
    const { session } = peer;
    this.answers.read(request, (answer) => {
      if (peer.session === session) peer.outbox.sendUnsequenced({ kind: 'readAnswer', id, ...answer });
    });
  }

  // ── the end ──

  /** A leaving node: others hold everything that it held (rule 18). */
  handedOver(): boolean {
    if (this.writer.waiting > 0) return false;
    if (!this.hasKeepers) return true;
    return !this.streams.holdsAny;
  }

  stop(): void {
    this.writer.stop();
    this.reader.stop();
    this.recoveries.stop();
    this.followers.stop();
    this.streams.stop();
  }

  // ── what is known ──

  explain(channel: string): StreamReport {
    const stream = this.streams.find(channel);
    const held = stream !== undefined && stream.lineage.length > 0 ? stream : null;
    return {
      channel,
      keepers: this.parts.peers.view.ring.replicas(channel),
      leads: held?.lead?.ready ?? false,
      position: held && positionAt(held.lineage, held.lead?.committed ?? held.top),
      entries: held?.log.length ?? 0,
      bytes: held?.log.size ?? 0,
      copy: held && { lineage: held.lineage, top: held.top, first: held.first },
    };
  }

  counts(): HistoryCounts {
    return {
      streams: this.streams.size,
      entries: this.streams.entries,
      bytes: this.streams.bytes,
      leading: this.succession.leading,
      publishesWaiting: this.writer.waiting,
      readsWaiting: this.reader.waiting,
      recoveriesWaiting: this.recoveries.waiting,
    };
  }
}
