/** The replica role for durable channels: applies the leaders' segments and answers their requests. */

import { invariant } from '../../../../errors.js';
import { DELETION_MARKS } from '../../../features.js';
import type { StoredEntry } from '../../../frames/history.js';
import { CHUNK_BYTES } from '../../log/wire-entries.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { mayBePurge } from '../model/deletions.js';
import { within } from '../model/ranges.js';
import type { Append, Change, Page, Replace, Request } from '../model/segment.js';
import { attachmentsOf } from './replica-reader.js';
import type { TermLink } from './term-link.js';
import type { TermScope } from './term-scope.js';

export class SegmentHandler {
  /** The channels whose entries were saved for the operator, until their replicas are replaced. */
  private readonly setAside = new Set<string>();
  /** True if an older participant sends no marks, so that any removal may have been requested. */
  private readonly infersDeletions: boolean;

  constructor(private readonly term: TermScope) {
    const { peers } = term.owner.host;
    this.infersDeletions = [...term.links.keys()].some((nodeId) => !peers.find(nodeId)!.supports(DELETION_MARKS));
  }

  /** Handles a segment from the channel's leader on another node. Returns false if it does not fit the replica. */
  receive(link: TermLink, segment: Change | Request): boolean {
    switch (segment.action) {
      case 'readEntries':
      case 'readAttachments':
      case 'findKey':
      case 'fetch':
        this.answer(link, segment);
        return true;
      default:
        return this.apply(segment);
    }
  }

  /** Applies a change from the channel's leader, which may be this node. Returns false if it does not fit the replica. */
  apply(segment: Change): boolean {
    const replica = this.term.cache.get(segment.channel);
    switch (segment.action) {
      case 'append':
        return this.append(replica, segment);
      case 'replace':
        return this.replace(replica, segment);
      case 'fill':
        replica.fill(segment.from, segment.entries);
        return replica.term === this.term.number;
      case 'setAside':
        replica.setAside(segment.from, segment.to);
        this.setAside.add(replica.name);
        this.term.deps.setAside(replica.name);
        return true;
      case 'discard':
        replica.setAside(1);
        replica.drop();
        return true;
      case 'drop':
        // No later purge reaches a former replica, so it erases its expired entries too.
        if (replica.firstOffset > 1 && !this.isReplicaOf(replica)) replica.save().isPurge = true;
        replica.drop();
        return true;
    }
  }

  private isReplicaOf({ name }: ChannelReplica): boolean {
    return this.term.replicasOf(name).includes(this.term.context.selfId);
  }

  private append(replica: ChannelReplica, segment: Append): boolean {
    if (replica.term !== this.term.number || replica.lastOffset !== segment.from - 1) return false;
    replica.save();
    replica.setRule(segment);
    if (this.infersDeletions) this.inferDeletions(replica, segment);
    replica.setMarks(segment);
    replica.commit(segment.committed);
    for (const entry of segment.entries) replica.append(entry);
    replica.remove(segment.firstOffset - 1);
    if (segment.attachments.length === 0) return true;
    replica.attach(segment.attachments, segment.revision, false);
    this.term.owner.logObserver.attachmentsChanged(replica.name, replica.attachments);
    replica.touchedAt = this.term.context.clock.now();
    return true;
  }

  private replace(replica: ChannelReplica, segment: Replace): boolean {
    const { from, firstOffset, revision } = segment;
    const { isIncremental, number } = this.term;
    const kept = isIncremental ? segment.keptUpTo : firstOffset < from ? from - 1 : 0;
    // A leader that has lost its own replica must not erase the others on the assumption that they are equal.
    if (isIncremental && replica.lastOffset !== segment.expectedLast) return false;
    if (kept >= firstOffset && (replica.firstOffset > firstOffset || replica.lastOffset < kept)) return false;
    // A replica that keeps nothing gets a new copy, and a leader of an older release saves no entries.
    const mayDrop = this.setAside.delete(replica.name) || kept === 0 || !isIncremental;
    invariant(mayDrop || kept >= replica.committed, 'a replica never drops a committed entry');
    if (this.infersDeletions) this.inferDeletions(replica, segment);
    replica.replace(number, segment, kept);
    if (isIncremental && revision + replica.revision > 0) replica.attach(segment.attachments, revision, true);
    this.term.owner.logObserver.attachmentsChanged(replica.name, replica.attachments);
    return true;
  }

  private inferDeletions(replica: ChannelReplica, segment: Append | Replace): void {
    const change = replica.save();
    const mayHaveMissed = segment.action === 'replace';
    if (segment.firstOffset > replica.firstOffset)
      change.isPurge ||= mayHaveMissed || mayBePurge(segment, this.term.retention.ageOf(replica.lastTime));
    change.isDetach ||= mayHaveMissed
      ? segment.revision !== replica.revision
      : segment.attachments.some(({ isRemoved }) => isRemoved);
  }

  private answer(link: TermLink, request: Request): void {
    const { term } = this;
    const { channel } = request;
    if (request.action === 'fetch') return this.sendRest(link, term.cache.get(channel), request.from, []);
    const { requestId } = request;
    const respond = (fields: Partial<Page>): void => {
      if (!term.hasEnded)
        link.send({ action: 'page', channel, requestId, from: 0, entries: [], attachments: [], ...fields });
    };
    // A leader that only confirms its term asks for the empty key, which no entry has.
    if (request.action === 'findKey' && request.key === '') return respond({});
    const replica = term.cache.get(channel);
    if (request.action === 'findKey') return respond({ from: replica.log.findKey(request.key) });
    if (request.action === 'readAttachments') return respond({ attachments: attachmentsOf(replica) });
    const { from, to, maxBytes, committed = 0 } = request;
    if (within(replica.log.holes, from, committed).length > 0) return respond({ from });
    const filter = replica.beginRead(committed);
    replica.read(from, to, maxBytes, (entries) => respond({ from, entries: term.toWire(filter(entries, from)) }));
  }

  /** Only the requesting leader can change the replica in this term, and it waits for the response first. */
  private sendRest(link: TermLink, replica: ChannelReplica, from: number, loaded: StoredEntry[]): void {
    const { term } = this;
    replica.read(from + loaded.length, replica.lastOffset, CHUNK_BYTES, (entries) => {
      if (term.hasEnded) return;
      for (const entry of term.toWire(entries)) loaded.push(entry);
      if (entries.length > 0 && from + loaded.length <= replica.lastOffset) this.sendRest(link, replica, from, loaded);
      else link.send({ action: 'fetched', channel: replica.name, from, entries: loaded });
    });
  }
}
