/**
 * What a Mesh knows of channels beside who is subscribed to them: their history, and who is there (docs/history.md). mesh.ts has the rest;
 * publishing and subscribing are the same for all channels.
 */

import type { HistoryQuery } from '../history/client/query.js';
import type { HistoryCounts, StreamReport } from '../history/history.js';
import type { HistoryOutcome, NotAnswered, Position, PresenceOutcome } from '../message.js';
import type { Cancel, PresenceIdentity, Subscriber } from '../ports.js';
import type { PresenceChangeEntry } from '../presence/entry-codec.js';
import type { PresenceSink } from '../presence/notifier.js';
import type { PresenceCounts } from '../presence/presence.js';
import type { MeshComponents } from './components.js';

export abstract class KeptChannels {
  protected abstract readonly parts: MeshComponents;
  /** This node may ask and answer for the mesh now. */
  protected abstract isServing(): boolean;

  /**
   * What is kept of a channel with history: the newest messages (100 unless `limit` says otherwise, 10,000 at most), or those
   * after `since`; oldest first, or newest first with `reverse`. `done` is called once.
   */
  history(channel: string, question: HistoryQuery, done: (outcome: HistoryOutcome) => void): void {
    if (!this.isServing()) return done({ ok: false, reason: 'not_ready' });
    if (!this.parts.history?.has(channel)) return done({ ok: false, reason: 'no_history' });
    this.parts.history.read(channel, question, done);
  }
  /**
   * Nothing that was published on the channel until now is kept any more, on any node; positions and live messages go on. `done` is
   * called once: with null, or why that is not known to have happened.
   */
  removeHistory(channel: string, done: (problem: NotAnswered | null) => void): void {
    if (!this.isServing()) return done('not_ready');
    if (!this.parts.history?.has(channel)) return done('no_history');
    this.parts.history.remove(channel, (isGone) => done(isGone ? null : 'unavailable'));
  }
  /** Up to where the channel's subscribers here have its messages; null: it has no history, no subscriber here, or nobody knows yet. */
  positionOf(channel: string): Position | null {
    return this.parts.history?.positionOf(channel) ?? null;
  }
  /** Whether messages of that channel are kept. */
  hasHistory(channel: string): boolean {
    return this.parts.history?.has(channel) ?? false;
  }
  /** This node's copy of a channel with history; null without any history here. */
  explainHistory(channel: string): StreamReport | null {
    return this.parts.history?.explain(channel) ?? null;
  }
  historyCounts(): HistoryCounts | null {
    return this.parts.history?.counts() ?? null;
  }

  // ── presence (docs/history.md) ──

  /** Whether the mesh knows who is on that channel. */
  hasPresence(channel: string): boolean {
    return this.parts.hasPresence(channel);
  }
  /** As whom a subscriber is shown from now on: on one channel that it is subscribed to, or on all, also later ones; null: not at all. */
  setPresence(subscriber: Subscriber, who: PresenceIdentity | null, channel?: string): void {
    this.parts.presence?.set(subscriber, who, channel);
  }
  /** Who is on the channel: at most `limit` of them (10,000), with 0 none but the counts. `done` is called once. */
  presence(channel: string, { limit }: { readonly limit?: number }, done: (outcome: PresenceOutcome) => void): void {
    const reason = this.noPresence(channel);
    if (reason === null) this.parts.presence!.list(channel, limit, done);
    else done({ ok: false, reason });
  }
  /** The same, and each change after it, until the returned function is called. */
  followPresence(
    channel: string,
    changed: (change: PresenceChangeEntry) => void,
    began: (outcome: PresenceOutcome) => void,
  ): Cancel {
    const reason = this.noPresence(channel);
    if (reason === null) return this.parts.presence!.follow(channel, changed, began);
    began({ ok: false, reason });
    return () => {};
  }
  private noPresence(channel: string): 'not_ready' | 'no_presence' | null {
    return !this.isServing() ? 'not_ready' : this.hasPresence(channel) ? null : 'no_presence';
  }
  /**
   * Hands over who came and who went on the channels that this node records; before `start`. Each event once in the whole mesh, and once
   * more under the same id where a sequencer ended before `done`.
   */
  onPresence(outside: PresenceSink): void {
    if (this.parts.presence !== null) this.parts.presence.herald.outside = outside;
  }
  presenceCounts(): PresenceCounts | null {
    return this.parts.presence?.counts() ?? null;
  }
}
