/** The replica role for durable channels: reports this node's replicas when a term starts, and applies the leaders' segments. */

import type { CoreContext } from '../../context.js';
import type { LogSegment } from '../../frames/durable.js';
import { toWireEntries } from '../log/wire-entries.js';
import type { DurableStream } from './durable-streams.js';
import type { Term } from './term.js';
import { segmentOf, type TermLink } from './term-link.js';

export class DurableReplica {
  constructor(
    private readonly term: Term,
    private readonly context: CoreContext,
  ) {}

  /**
   * Reports every replica to its leader, including those that this node no longer has to store. No leader starts before
   * the last report, so the replicas do not change meanwhile.
   */
  report(streams: readonly DurableStream[] = this.term.streams.stored(), start = 0): void {
    const { term, context } = this;
    if (term.hasEnded) return;
    const end = start + context.tuning.walkChannels;
    for (const stream of streams.slice(start, end)) {
      const link = term.links.get(term.replicasOf(stream.name)[0]);
      const summary = term.streams.summarize(stream);
      if (link === undefined) term.leadership.onReport(context.selfId, summary);
      else link.report(summary);
    }
    if (end < streams.length) return void context.clock.after(0, () => this.report(streams, end));
    for (const link of term.links.values()) link.endReports();
    term.leadership.onReportsEnded(context.selfId);
  }

  /** Applies a segment from the channel's leader. Returns false if it does not fit this node's replica. */
  apply(link: TermLink, segment: LogSegment): boolean {
    const { streams } = this.term;
    const stream = streams.find(segment.channel);
    switch (segment.action) {
      case 'append':
        return stream !== undefined && this.append(stream, segment);
      case 'replace':
        return this.replace(stream, { ...segment, entries: link.unstage(segment.entries) });
      case 'drop':
      case 'discard':
        if (stream !== undefined) streams[segment.action](stream);
        return true;
      case 'fetch':
        if (stream === undefined || segment.from < stream.firstOffset) return false;
        this.sendFetched(link, stream, segment.from);
        return true;
      default:
        return false;
    }
  }

  /** Only the requesting leader can change the replica in this term, and it waits for the response first. */
  private sendFetched(link: TermLink, stream: DurableStream, from: number): void {
    const isWanted = (): boolean => !this.term.hasEnded;
    this.term.pages.loadCopy(stream, from, isWanted, (copy) => {
      if (copy === null) return;
      const entries = toWireEntries(copy.entries, this.context.clock.now());
      link.send(segmentOf('fetched', stream.name, { from: copy.first, entries }));
    });
  }

  private append(stream: DurableStream, segment: LogSegment): boolean {
    const { streams, number } = this.term;
    if (stream.term !== number || stream.lastOffset !== segment.from - 1) return false;
    streams.applyRule(stream, segment);
    for (const entry of segment.entries) streams.append(stream, entry);
    streams.remove(stream, segment.firstOffset - 1);
    return true;
  }

  private replace(stream: DurableStream | undefined, segment: LogSegment): boolean {
    const { channel, from, firstOffset } = segment;
    const hasPrefix = stream !== undefined && stream.firstOffset <= firstOffset && stream.lastOffset >= from - 1;
    if (firstOffset < from && !hasPrefix) return false;
    this.term.streams.replace(this.term.streams.get(channel), this.term.number, segment);
    return true;
  }
}
