/** Reads the entries of a channel that this node leads, from its own store or from a node that holds them. */

import type { Attachment } from '../../../frames/durable.js';
import type { StoredEntry } from '../../../frames/history.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { type Ranges, rangeAt } from '../model/ranges.js';
import type { Request, Response } from '../model/segment.js';
import type { OffsetRange } from '../model/store.js';
import { stateOf } from './durable-leader-state.js';
import type { TermScope } from './term-scope.js';

/** Consecutive entries, or null if the term has ended or no present node holds the first one. */
export type Page = readonly StoredEntry[] | null;

export function attachmentsOf({ attachments }: ChannelReplica): Attachment[] {
  return [...attachments].map(([name, value]) => ({ name, value, isRemoved: false }));
}

export class ReplicaReader {
  /** The callbacks of the requests to other nodes, by request ID or, for `fetch`, by channel. */
  private readonly pending = new Map<number | string, (response: Response | null) => void>();
  private lastId = 0;

  constructor(private readonly term: TermScope) {}

  /** Reads one page of the channel's log. `done` is called later. The page is empty if its entries have been removed. */
  read(replica: ChannelReplica, range: OffsetRange, maxBytes: number, done: (page: Page) => void): void {
    if (replica.log.holds(range.from) || range.from < replica.firstOffset) this.readOwn(replica, range, maxBytes, done);
    else this.readFrom(replica, stateOf(replica)?.sources ?? new Map(), range, maxBytes, done);
  }

  /** Reads one page from one of `sources`, preferring this node. */
  readFrom(
    replica: ChannelReplica,
    sources: ReadonlyMap<string, Ranges>,
    { from, to }: OffsetRange,
    maxBytes: number,
    done: (page: Page) => void,
  ): void {
    const { selfId, clock } = this.term.context;
    const nodeId = [selfId, ...sources.keys()].find((one) => rangeAt(sources.get(one) ?? [], from) !== undefined);
    if (nodeId === undefined) return clock.defer(() => done(null));
    const range = { from, to: Math.min(to, rangeAt(sources.get(nodeId)!, from)!.to) };
    if (nodeId === selfId) return this.readOwn(replica, range, maxBytes, done);
    // An older release can send only the whole rest of its log.
    const request: Request = this.term.isIncremental
      ? { action: 'readEntries', ...this.nextRequest(replica), ...range, maxBytes }
      : { action: 'fetch', channel: replica.name, from };
    this.request(nodeId, replica, request, (response) => done(response?.entries.slice(0, range.to - from + 1) ?? null));
  }

  readAttachments(nodeId: string, replica: ChannelReplica, done: (attachments: readonly Attachment[]) => void): void {
    if (nodeId === this.term.context.selfId) done(attachmentsOf(replica));
    else
      this.request(nodeId, replica, { action: 'readAttachments', ...this.nextRequest(replica) }, (response) =>
        done(response?.action === 'page' ? response.attachments : []),
      );
  }

  /** Asks a node for the offset of an idempotency key. `done` receives 0 if it has none, or null if the term has ended. */
  findKey(nodeId: string, replica: ChannelReplica, key: string, done: (offset: number | null) => void): void {
    this.request(nodeId, replica, { action: 'findKey', ...this.nextRequest(replica), key }, (response) =>
      done(response?.from ?? null),
    );
  }

  /** Calls `done` when the node has responded in this term, or the term has ended. It looks up the empty key. */
  confirmTerm(nodeId: string, replica: ChannelReplica, done: () => void): void {
    this.findKey(nodeId, replica, '', done);
  }

  private readOwn(
    replica: ChannelReplica,
    { from, to }: OffsetRange,
    maxBytes: number,
    done: (page: Page) => void,
  ): void {
    replica.read(from, to, maxBytes, (entries) => done(this.term.hasEnded ? null : this.term.toWire(entries)));
  }

  private nextRequest({ name }: ChannelReplica): { channel: string; requestId: number } {
    return { channel: name, requestId: ++this.lastId };
  }

  private request(
    nodeId: string,
    replica: ChannelReplica,
    request: Request,
    done: (response: Response | null) => void,
  ): void {
    const { term } = this;
    if (term.hasEnded) return term.context.clock.defer(() => done(null));
    replica.pins++;
    this.pending.set(request.action === 'fetch' ? replica.name : request.requestId, (response) => {
      replica.pins--;
      done(response);
    });
    term.links.get(nodeId)!.send(request);
  }

  /** Handles a `page` or `fetched` segment. Returns false if it was not requested. */
  onResponse(response: Response): boolean {
    const id = response.action === 'fetched' ? response.channel : response.requestId;
    const done = this.pending.get(id);
    this.pending.delete(id);
    done?.(response);
    return done !== undefined;
  }

  end(): void {
    for (const done of this.pending.values()) done(null);
    this.pending.clear();
  }
}
