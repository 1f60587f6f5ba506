/** Records the purges that were requested through this node, for timelines and running traces. */
import type { PurgeObserver } from '../../core/mesh/mesh-history.js';
import { recordTime } from '../../runtime/record-time.js';
import type { NodeObserver } from './observer.js';
import type { RecordBlock } from './timeline/record-block.js';
import type { Explanation } from './wording.js';

/** Replaces the offset in the record of a purge whose outcome is unknown. */
const UNCONFIRMED = -1;

export function recordPurges(targets: Pick<NodeObserver, 'records' | 'tracer'>): PurgeObserver {
  return (channel, lastOffset) => {
    const record = targets.records.purges.add(channel, recordTime());
    record
      .writeNumber(lastOffset ?? UNCONFIRMED)
      .writeText(channel)
      .clearRest();
    for (const trace of targets.tracer?.running ?? [])
      if (trace.target.channel === channel && trace.sample())
        trace.record('purge', null, { channel, ...describePurge(lastOffset ?? UNCONFIRMED) });
  };
}

export function readPurge(record: RecordBlock): Explanation & { readonly channel: string } {
  const lastOffset = record.readNumber();
  return { channel: record.readText(), ...describePurge(lastOffset) };
}

function describePurge(lastOffset: number): Explanation {
  if (lastOffset === UNCONFIRMED)
    return { reason: 'unconfirmed', text: 'the purge was not confirmed, but may have taken effect' };
  return {
    reason: '',
    text: lastOffset === 0 ? 'the history was already empty' : `history purged up to offset ${lastOffset}`,
  };
}
