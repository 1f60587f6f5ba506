/**
 * A history workload of writers and subscribers on real processes. It verifies that every accepted message reaches
 * every subscriber once and in order.
 */
import type { Test } from 'tap';
import { until } from '../../until.js';
import type { Cluster } from '../cluster.js';
import type { NodeProcess } from '../process.js';
import { HistoryBook } from './book.js';
import { api, Follower, script, type Unrecovered } from './follower.js';
import { Writer } from './writer.js';

/** Returns settings that give the channels h1, h2 and so on a history of `size` messages. */
export const withHistory = (size: number): readonly string[] => ['history.0.channels=h*', `history.0.size=${size}`];

export interface CrowdSize {
  /** Number of messages retained per channel. */
  readonly kept: number;
  readonly channels: number;
  readonly followers: number;
  readonly writers: number;
  /** Total publish rate of all writers. */
  readonly perSecond: number;
}

export class Crowd {
  readonly book = new HistoryBook();
  readonly followers: readonly Follower[];
  private readonly writers: readonly Writer[];

  private constructor(
    private readonly cluster: Cluster,
    private readonly size: CrowdSize,
  ) {
    const { channels, followers, writers } = size;
    const names = Array.from({ length: channels }, (_, i) => `h${i + 1}`);
    const pick = () => this.anyNode();
    this.followers = Array.from({ length: followers }, (_, i) => {
      // Half of each channel's subscribers use the default script, and half use the WebSocket API.
      const port = Math.floor(i / channels) % 2 === 0 ? script : api;
      return new Follower(`follower ${i + 1}`, names[i % channels], port, this.book, pick);
    });
    this.writers = Array.from({ length: writers }, (_, i) => new Writer(`w${i + 1}`, names, this.book, pick));
  }

  /** Starts the workload. All subscriptions are established before the first publish. */
  static async begin(t: Test, cluster: Cluster, size: CrowdSize): Promise<Crowd> {
    const crowd = new Crowd(cluster, size);
    t.teardown(() => crowd.end());
    await Promise.all(crowd.followers.map((follower) => follower.follow()));
    for (const writer of crowd.writers) writer.begin(size.perSecond / size.writers);
    return crowd;
  }

  get recovered(): number {
    return this.followers.reduce((sum, { recovered }) => sum + recovered, 0);
  }
  get unrecovered(): readonly Unrecovered[] {
    return this.followers.flatMap(({ unrecovered }) => unrecovered);
  }

  /** Stops the writers, waits for the subscribers to catch up and asserts the guarantees. */
  async settleUp(t: Test): Promise<void> {
    const { book, followers, writers } = this;
    for (const writer of writers) writer.stop();
    await until(() => writers.every(({ pending }) => pending === 0), 'every message is accepted');
    const late = () => followers.filter((follower) => !follower.isUpToDate);
    await until(() => late().length === 0, 'every follower has the newest message').catch(() => undefined);
    const torn = this.torn();
    const repeated = writers.reduce((sum, writer) => sum + writer.repeated, 0);
    t.comment(`${book.accepted} messages, ${repeated} publishes retried, ${book.successions} leader changes`);
    t.comment(`${this.recovered} recoveries succeeded, ${this.unrecovered.length} failed`);
    if (torn.size > 0) t.comment(`${torn.size} channels are not checked because running nodes were declared dead`);
    const judged = <T extends { readonly channel: string }>(all: readonly T[]) =>
      all.filter(({ channel }) => !torn.has(channel)).slice(0, 5);
    const behind = late().map(({ name, channel, offset }) => ({ name, channel, offset, top: book.topOf(channel) }));
    t.strictSame(judged(behind), [], 'no message is missing');
    t.strictSame(judged(book.problems), [], 'no message is duplicated, reordered or at two positions');
    const unexplained = this.unrecovered.filter((one) => !this.isBound(one));
    t.strictSame(judged(unexplained), [], 'every failed recovery is explained by a limit');
    this.end();
  }

  private end(): void {
    for (const one of [...this.followers, ...this.writers]) one.end();
  }

  /**
   * Returns true if a documented limit explains a failed recovery: the history size, the recovery buffer or the leader
   * timeout.
   */
  private isBound({ reason, missed }: Unrecovered): boolean {
    return (reason === 'too_old' && missed > this.size.kept) || ['held_too_much', 'unavailable'].includes(reason);
  }

  /** Returns the channels that diverged after a running node was declared dead. No guarantee applies to them. */
  private torn(): ReadonlySet<string> {
    if (this.cluster.falseDeaths().length === 0) return new Set();
    const roots = this.cluster.nodes.flatMap((node) => node.said('"reason":"diverged"'));
    return new Set(roots.map(({ channel }) => channel));
  }

  private anyNode(): NodeProcess {
    const open = this.cluster.nodes.filter((node) => node.isUp);
    return open[Math.floor(Math.random() * open.length)];
  }
}
