/** The replica role for durable channels: applies the leaders' segments and answers their requests. */

import type { LogSegment } from '../../../frames/durable.js';
import type { StoredEntry } from '../../../frames/history.js';
import { CHUNK_BYTES } from '../../log/wire-entries.js';
import type { DurableStream } from '../disk/channel-replica.js';
import { attachmentsOf } from './replica-reader.js';
import { segmentOf, type TermLink } from './term-link.js';
import type { TermScope } from './term-scope.js';

export class DurableReplica {
  constructor(private readonly term: TermScope) {}

  /** Applies a change from the channel's leader, which may be this node. Returns false if it does not fit the replica. */
  apply(segment: LogSegment): boolean {
    const { action, channel, from, to, entries } = segment;
    const stream = this.term.streams.get(channel);
    switch (action) {
      case 'append':
        return this.append(stream, segment);
      case 'replace':
        return this.replace(stream, segment);
      case 'fill':
        stream.fill(from, entries);
        return stream.term === this.term.number;
      case 'setAside':
        stream.setAside(from, to);
        this.term.deps.setAside(channel);
        return true;
      case 'discard':
        stream.setAside(1);
        stream.drop();
        return true;
      case 'drop':
        stream.drop();
        return true;
      default:
        return false;
    }
  }

  private append(stream: DurableStream, segment: LogSegment): boolean {
    if (stream.term !== this.term.number || stream.lastOffset !== segment.from - 1) return false;
    stream.save();
    stream.setRule(segment);
    stream.committed = Math.max(stream.committed, segment.committed);
    for (const entry of segment.entries) stream.append(entry);
    stream.remove(segment.firstOffset - 1);
    if (segment.attachments.length === 0) return true;
    stream.attach(segment.attachments, segment.revision, false);
    stream.touchedAt = this.term.context.clock.now();
    return true;
  }

  private replace(stream: DurableStream, segment: LogSegment): boolean {
    const { from, firstOffset, revision } = segment;
    const { isIncremental, number } = this.term;
    const kept = isIncremental ? segment.to : firstOffset < from ? from - 1 : 0;
    // A leader that has lost its own replica must not erase the others on the assumption that they are equal.
    if (isIncremental && stream.lastOffset !== segment.expectedLast) return false;
    if (kept >= firstOffset && (stream.firstOffset > firstOffset || stream.lastOffset < kept)) return false;
    stream.replace(number, segment, kept);
    if (isIncremental && revision + stream.revision > 0) stream.attach(segment.attachments, revision, true);
    return true;
  }

  /** Answers a `read`, `fetch` or `findKey` segment. */
  answer(link: TermLink, { action, channel, from, to, size, key, requestId }: LogSegment): void {
    const { term } = this;
    const stream = term.streams.get(channel);
    const respond = (fields: Partial<LogSegment>): void => {
      if (!term.hasEnded) link.send(segmentOf('page', channel, { ...fields, requestId }));
    };
    if (action === 'fetch') this.sendRest(link, stream, from, []);
    else if (action === 'findKey') respond({ from: stream.log.findKey(key) });
    else if (from === 0) respond({ attachments: attachmentsOf(stream) });
    else stream.read(from, to, size, (entries) => respond({ from, entries: term.toWire(entries) }));
  }

  /** Only the requesting leader can change the replica in this term, and it waits for the response first. */
  private sendRest(link: TermLink, stream: DurableStream, from: number, loaded: StoredEntry[]): void {
    const { term } = this;
    stream.read(from + loaded.length, stream.lastOffset, CHUNK_BYTES, (entries) => {
      if (term.hasEnded) return;
      for (const entry of term.toWire(entries)) loaded.push(entry);
      if (entries.length > 0 && from + loaded.length <= stream.lastOffset) this.sendRest(link, stream, from, loaded);
      else link.send(segmentOf('fetched', stream.name, { from, entries: loaded }));
    });
  }
}
