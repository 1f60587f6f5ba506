/** Decides what a repair keeps of one channel. See docs/internals/repair.md "Channels". */
import { isResumableChannel } from '../../../core/channels/internal-names.js';
import { NO_MARKS } from '../../../core/history/durable/model/deletions.js';
import { epochName, mayBeOfTerm, retagged } from '../../../core/history/durable/model/epoch-names.js';
import {
  countOffsets,
  NO_RANGES,
  type Ranges,
  rangeOf,
  within,
  without,
} from '../../../core/history/durable/model/ranges.js';
import type { Head } from '../../../core/history/durable/model/store.js';
import { STATE_ATTACHMENT } from '../../../core/history/streams/state.js';
import { alignConsumers, alignStream } from './application-state.js';
import { type Audit, firstStoredOffset, isOutdated, mayBePurged, mayHoldRemoved } from './audit.js';
import type { FoundChannel } from './found-channel.js';
import { joined } from './log-survey.js';
import type { ChannelReport, Problem } from './report.js';

export interface PlanContext {
  readonly audit: Audit;
  readonly keepDoubtful: boolean;
  /** True if writes to unknown channels were lost. */
  readonly resetsAll: boolean;
  /** True if an empty channel may have had a newer log, which no head names any more. */
  readonly resetsEmpty: boolean;
  /** The highest term that a changed head may have, or null if no other node has replicas. */
  readonly replicaTerm: number | null;
  /** A random number that makes the names of the new epochs unique. */
  readonly nonce: number;
}

export interface ChannelPlan {
  readonly head: Head;
  readonly attachments: ReadonlyMap<string, Uint8Array>;
  /** The offsets whose entries are copied. The other retained offsets get tombstones. */
  readonly copied: Ranges;
  /** The offsets whose entries are saved in set-aside/. */
  readonly saved: Ranges;
  readonly erased: ReadonlySet<number>;
  /** The last offsets of the chunks that are not copied. Those beyond `savesAfter` are saved. */
  readonly strays: Ranges;
  readonly savesAfter: number;
  readonly report: ChannelReport;
}

/** The state of a plan while the rules are applied. */
interface Draft {
  first: number;
  readonly last: number;
  lost: Ranges;
  withheld: Ranges;
  saved: Ranges;
  readonly attachments: Map<string, Uint8Array>;
  readonly problems: Set<Problem>;
}

/** Consumers that are outdated or lost do not affect the positions of clients. */
const KEEP_POSITIONS: readonly Problem[] = ['state_lost', 'state_outdated'];

const union = (a: Ranges, b: Ranges): Ranges => joined([...a, ...b].sort((x, y) => x.from - y.from));

export function planChannel(channel: FoundChannel, context: PlanContext): ChannelPlan {
  const { name, record, survey } = channel;
  const draft = draftOf(channel, context);
  if (isResumableChannel(name)) applyStreamRules(draft, channel);
  else if (survey.isMap && draft.first <= draft.last) applyMapRules(draft, channel, context);
  else {
    withholdRemoved(draft, channel, context);
    withholdUnlisted(draft, channel, context);
  }
  withholdErased(draft, channel, context);
  const gaps = within(union(draft.lost, draft.withheld), draft.first, draft.last);
  if (!context.audit.isExact || gaps.length > 0)
    if (alignConsumers(draft.attachments, draft.last, gaps)) draft.problems.add('head_outdated');
  const { lost, withheld, saved, attachments } = draft;
  const problems = [...draft.problems];
  // Only a reset makes an intact replica prevail, so a store with replicas needs one for every problem.
  const needsReset = (problem: Problem): boolean => context.replicaTerm !== null || !KEEP_POSITIONS.includes(problem);
  const isReset = context.resetsAll || lost.length + withheld.length > 0 || problems.some(needsReset);
  const head = headOf(channel, draft, isReset ? gaps : null, context);
  const copied = without(without(rangeOf(head.firstOffset, head.lastOffset), head.holes), gaps);
  const erasures = [...survey.erasures, ...(record.head.erasures ?? [])];
  return {
    head,
    attachments,
    copied,
    saved,
    erased: new Set(erasures.filter(({ by }) => isReset || by <= head.committed).map(({ target }) => target)),
    strays: survey.strays,
    savesAfter: context.audit.isExact ? Number.POSITIVE_INFINITY : record.head.lastOffset,
    report: { channel: name, kept: countOffsets(copied), lost, withheld, isReset, problems },
  };
}

function draftOf(channel: FoundChannel, context: PlanContext): Draft {
  const { record, survey, epochs } = channel;
  const { head } = record;
  const { isExact } = context.audit;
  const problems = new Set<Problem>();
  const outdated = isOutdated(channel, context.audit);
  const last = isExact ? head.lastOffset : survey.lastOffset;
  const isEmptied = channel.isDropped || channel.successor === 'purged';
  const first = isEmptied ? last + 1 : outdated ? firstStoredOffset(channel) : head.firstOffset;
  const lost = within(survey.missing, first, last);
  if (outdated || (context.resetsEmpty && head.firstOffset > head.lastOffset)) problems.add('head_outdated');
  if (channel.successor !== undefined) problems.add('continued');
  const hasOldEpochs =
    !isExact && record.epochLayout === 'split' && !mayBeOfTerm(epochs?.at(-1)?.epoch ?? '', head.term);
  if (epochs === null || hasOldEpochs) problems.add('epochs_lost');
  // The loss of trimmed chunks also changes the size of a log, but does not affect its messages.
  const hasOtherSize = !survey.matchesHead && (!channel.mayLackChunk || survey.uncovered.length > 0);
  const hasStrays = survey.strays.length > 0;
  if (!isExact && (hasStrays || (hasOtherSize && !outdated && lost.length === 0))) problems.add('log_differs');
  // The messages before a gap that a sweep has left were removed, unless the gap has an unknown cause.
  const withheld = isEmptied
    ? NO_RANGES
    : without(rangeOf(head.firstOffset, first - 1), union(survey.missing, head.holes));
  const attachments = attachmentsOf(channel, isExact, outdated, problems);
  return { first, last, lost, withheld, saved: NO_RANGES, attachments, problems };
}

function attachmentsOf(
  { attachments }: FoundChannel,
  isExact: boolean,
  outdated: boolean,
  problems: Set<Problem>,
): Map<string, Uint8Array> {
  const { listed, unlisted, isIncomplete, isUncovered } = attachments;
  if (isExact && !isIncomplete) return new Map(listed);
  // An attachment that a current head does not list was deleted.
  const keepsUnlisted = outdated || isIncomplete || isUncovered;
  if (isIncomplete || (!keepsUnlisted && [...unlisted.keys()].some((name) => !listed.has(name))))
    problems.add('state_lost');
  else if (isUncovered) problems.add('state_outdated');
  return new Map(keepsUnlisted ? [...unlisted, ...listed] : listed);
}

/** Leaves out as many of the oldest messages as a lost head may have removed. */
function withholdRemoved(draft: Draft, channel: FoundChannel, { audit, keepDoubtful }: PlanContext): void {
  const { holes } = channel.record.head;
  const outdated = isOutdated(channel, audit);
  const isSuspect = outdated ? audit.hasReturnedEntries || mayHoldRemoved(channel) : mayBePurged(channel, audit);
  if (!isSuspect || draft.first > draft.last) return;
  draft.problems.add('head_outdated');
  let count = keepDoubtful ? 0 : mostRemoved(draft, channel, audit);
  for (const { from, to } of without(rangeOf(draft.first, draft.last), holes)) {
    const end = Math.min(to, from + count - 1);
    if (end < from) break;
    draft.withheld = union(draft.withheld, without(rangeOf(from, end), draft.lost));
    draft.first = end + 1;
    count -= end - from + 1;
  }
}

/**
 * Returns the most entries that can have been removed from a suspect log. If the node has continued from an outdated head, it
 * has overwritten entries that the totals still count, so the slack is too low. That matters only after a purge, which is
 * ruled out if the channel's size limit explains the slack.
 */
function mostRemoved({ first, last }: Draft, { record, survey }: FoundChannel, audit: Audit): number {
  const mayBeOverwritten = audit.lacksChunks || survey.strays.length > 0;
  const displaced = Math.max(0, last - first + 1 - record.head.size);
  return mayBeOverwritten && audit.slack > displaced ? Number.POSITIVE_INFINITY : audit.slack;
}

/** An older version of a chunk can hold an erased message. Only its eraser shows that, and the eraser may be lost too. */
function withholdErased(draft: Draft, channel: FoundChannel, { audit, keepDoubtful }: PlanContext): void {
  if (keepDoubtful || audit.isExact || isResumableChannel(channel.name) || channel.survey.isMap) return;
  const { lastErasure } = channel.record.head.marks ?? NO_MARKS;
  const lastLost = within(draft.lost, draft.first, lastErasure).at(-1)?.to ?? 0;
  draft.withheld = union(draft.withheld, within(channel.survey.uncovered, draft.first, lastLost));
}

/**
 * If no damaged file explains an outdated head, the node has written that head on top of an older one. A purge that it records
 * may then be newer than the entries after it, and has missed them.
 */
function withholdUnlisted(draft: Draft, channel: FoundChannel, { keepDoubtful }: PlanContext): void {
  const { lastOffset, marks = NO_MARKS } = channel.record.head;
  if (keepDoubtful || channel.isUncovered || marks.purgedBefore === 0) return;
  const unlisted = rangeOf(Math.max(draft.first, lastOffset + 1), draft.last);
  draft.withheld = union(draft.withheld, without(unlisted, draft.lost));
}

/** A map is its last snapshot and the later changes. A purge never removes that snapshot. */
function applyMapRules(draft: Draft, channel: FoundChannel, context: PlanContext): void {
  const { snapshot } = channel.survey;
  const { audit } = context;
  const outdated = isOutdated(channel, audit);
  if (
    !outdated &&
    draft.lost.length === 0 &&
    !mayBePurged(channel, audit) &&
    !(channel.hasTrimNote && audit.excess > 0)
  )
    return;
  if (draft.lost.length === 0) draft.problems.add('head_outdated');
  if (snapshot === null || snapshot.from < draft.first || snapshot.to > draft.last) draft.problems.add('map_cleared');
  else {
    draft.first = snapshot.from;
    if ((outdated && channel.mayLackChunk) || draft.lost.some(({ to }) => to > snapshot.to))
      draft.problems.add('map_outdated');
  }
}

/** Readers cannot detect a gap in a stream, so an incomplete stream is removed and its data is saved. */
function applyStreamRules(draft: Draft, channel: FoundChannel): void {
  const { attachments, problems } = draft;
  const { stream } = channel.survey;
  const hadState = attachments.has(STATE_ATTACHMENT);
  const outcome = alignStream(attachments, stream, draft);
  if (outcome === 'updated') problems.add('state_outdated');
  if (outcome === 'current' || outcome === 'updated') return;
  attachments.clear();
  // The node purges the entries of a deleted stream itself.
  if (outcome === 'deleted' && !hadState && problems.size + draft.lost.length === 0) return;
  if (outcome === 'incomplete') {
    problems.add('stream_removed');
    draft.saved = rangeOf(Math.max(draft.first, stream.create, stream.delete + 1), draft.last);
  } else problems.add(hadState ? 'state_outdated' : 'head_outdated');
  draft.first = draft.last + 1;
}

/** Returns the repaired head. `gaps` has the lost and withheld offsets, or is null if the channel is not reset. */
function headOf(channel: FoundChannel, draft: Draft, gaps: Ranges | null, context: PlanContext): Head {
  const { head } = channel.record;
  const { nonce, replicaTerm } = context;
  const epochs = channel.epochs ?? [{ epoch: epochName(nonce, head.term, 0), from: 1, unverified: false }];
  const revision = Math.max(head.revision, Math.min(1, draft.attachments.size));
  const holes = within(head.holes, draft.first, draft.last);
  if (gaps === null) return { ...head, epochHistory: epochs, firstOffset: draft.first, holes, revision };
  const { erasures, ...rest } = head;
  const unfinished = erasures?.filter(({ target }) => within(holes, target, target).length > 0) ?? [];
  const marks = head.marks ?? NO_MARKS;
  const lastErasure = Math.max(marks.lastErasure, channel.survey.erasures.at(-1)?.by ?? 0);
  const reset: Head = {
    ...rest,
    ...(lastErasure > 0 && { marks: { ...marks, lastErasure: Math.min(lastErasure, draft.last) } }),
    ...(unfinished.length > 0 && { erasures: unfinished }),
    // The tag of term 0 sorts before every other name, so this replica also loses a tie with an intact one.
    epochHistory: retagged(epochs, nonce, 0),
    lastOffset: draft.last,
    revision,
  };
  if (replicaTerm === null) {
    const firstOffset = gaps[0]?.from === draft.first ? gaps[0].to + 1 : draft.first;
    return { ...reset, firstOffset, holes: within(holes, firstOffset, draft.last), committed: draft.last };
  }
  // Other replicas fill a hole, whereas they would take a tombstone for the entry that they have at its offset.
  return {
    ...reset,
    term: Math.min(head.term, replicaTerm),
    // A higher first offset would make the other replicas delete their older entries.
    holes: union(rangeOf(head.firstOffset, draft.first - 1), union(holes, gaps)),
    committed: Math.max(head.committed, draft.first - 1, gaps.at(-1)?.to ?? 0),
  };
}
