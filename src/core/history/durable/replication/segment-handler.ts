/** The replica role for durable channels: applies the leaders' segments and answers their requests. */

import type { LogSegment } from '../../../frames/durable.js';
import type { StoredEntry } from '../../../frames/history.js';
import { CHUNK_BYTES } from '../../log/wire-entries.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { attachmentsOf } from './replica-reader.js';
import { segmentOf, type TermLink } from './term-link.js';
import type { TermScope } from './term-scope.js';

export class SegmentHandler {
  constructor(private readonly term: TermScope) {}

  /** Applies a change from the channel's leader, which may be this node. Returns false if it does not fit the replica. */
  apply(segment: LogSegment): boolean {
    const { action, channel, from, to, entries } = segment;
    const replica = this.term.cache.get(channel);
    switch (action) {
      case 'append':
        return this.append(replica, segment);
      case 'replace':
        return this.replace(replica, segment);
      case 'fill':
        replica.fill(from, entries);
        return replica.term === this.term.number;
      case 'setAside':
        replica.setAside(from, to);
        this.term.deps.setAside(channel);
        return true;
      case 'discard':
        replica.setAside(1);
        replica.drop();
        return true;
      case 'drop':
        replica.drop();
        return true;
      default:
        return false;
    }
  }

  private append(replica: ChannelReplica, segment: LogSegment): boolean {
    if (replica.term !== this.term.number || replica.lastOffset !== segment.from - 1) return false;
    replica.save();
    replica.setRule(segment);
    replica.committed = Math.max(replica.committed, segment.committed);
    for (const entry of segment.entries) replica.append(entry);
    replica.remove(segment.firstOffset - 1);
    if (segment.attachments.length === 0) return true;
    replica.attach(segment.attachments, segment.revision, false);
    replica.touchedAt = this.term.context.clock.now();
    return true;
  }

  private replace(replica: ChannelReplica, segment: LogSegment): boolean {
    const { from, firstOffset, revision } = segment;
    const { isIncremental, number } = this.term;
    const kept = isIncremental ? segment.to : firstOffset < from ? from - 1 : 0;
    // A leader that has lost its own replica must not erase the others on the assumption that they are equal.
    if (isIncremental && replica.lastOffset !== segment.expectedLast) return false;
    if (kept >= firstOffset && (replica.firstOffset > firstOffset || replica.lastOffset < kept)) return false;
    replica.replace(number, segment, kept);
    if (isIncremental && revision + replica.revision > 0) replica.attach(segment.attachments, revision, true);
    return true;
  }

  /** Answers a `read`, `fetch` or `findKey` segment. */
  answer(link: TermLink, { action, channel, from, to, size, key, requestId }: LogSegment): void {
    const { term } = this;
    const replica = term.cache.get(channel);
    const respond = (fields: Partial<LogSegment>): void => {
      if (!term.hasEnded) link.send(segmentOf('page', channel, { ...fields, requestId }));
    };
    if (action === 'fetch') this.sendRest(link, replica, from, []);
    else if (action === 'findKey') respond({ from: replica.log.findKey(key) });
    else if (from === 0) respond({ attachments: attachmentsOf(replica) });
    else replica.read(from, to, size, (entries) => respond({ from, entries: term.toWire(entries) }));
  }

  /** Only the requesting leader can change the replica in this term, and it waits for the response first. */
  private sendRest(link: TermLink, replica: ChannelReplica, from: number, loaded: StoredEntry[]): void {
    const { term } = this;
    replica.read(from + loaded.length, replica.lastOffset, CHUNK_BYTES, (entries) => {
      if (term.hasEnded) return;
      for (const entry of term.toWire(entries)) loaded.push(entry);
      if (entries.length > 0 && from + loaded.length <= replica.lastOffset) this.sendRest(link, replica, from, loaded);
      else link.send(segmentOf('fetched', replica.name, { from, entries: loaded }));
    });
  }
}
