/** Validates the positions that a publish erases, or up to which a purge removes messages. */
import type { Position } from '../../message/message.js';
import type { AnyChannelLog } from './channel-log.js';
import { movedRangesOf } from './former-positions.js';
import { untagged } from './lasting-id.js';
import { epochIndex, parsePosition, positionAt, precedesEpochs } from './position.js';

export const MAX_ERASES = 100;

/** Returns an error message unless the value is a list of positions of messages, or is omitted. */
export function validateErases(value: unknown): string | null {
  if (value === undefined || value === null) return null;
  if (!Array.isArray(value) || value.length === 0 || value.length > MAX_ERASES)
    return `erases must be a list of 1 to ${MAX_ERASES} positions`;
  const at = value.findIndex((item) => typeof item !== 'string' || !parsePosition(item)?.epoch);
  return at < 0 ? null : `item ${at + 1} of erases must be the position of a message, such as "1k2f9x-3:57"`;
}

/** Returns an error message unless the value is the position of a message. */
export function validatePurgeEnd(value: unknown): string | null {
  if (typeof value === 'string' && parsePosition(value)?.epoch) return null;
  return 'upTo must be the position of a message, such as "1k2f9x-3:57"';
}

/** Returns true if the log has or had a message at this position. It forgets an epoch only after its messages are gone. */
export function hadMessageAt({ epochHistory, lastOffset }: AnyChannelLog, { epoch, offset }: Position): boolean {
  if (offset < 1 || offset > lastOffset) return false;
  if (untagged(positionAt(epochHistory, offset).epoch) === untagged(epoch)) return true;
  return epochIndex(epochHistory, epoch) < 0 && precedesEpochs(epochHistory, offset);
}

/** Returns the current offset of the message at each position, or undefined for an unknown position. */
export function offsetsOf(channelLog: AnyChannelLog, targets: readonly Position[]): (number | undefined)[] {
  const areCurrent = targets.every(({ epoch }) => epochIndex(channelLog.epochHistory, epoch) >= 0);
  const moved = areCurrent ? [] : movedRangesOf(channelLog.log.entriesWithoutData?.() ?? []);
  return targets.map(({ epoch, offset }) => {
    const range = moved.find((one) => one.epoch === epoch && one.from <= offset && offset <= one.to);
    if (range !== undefined) return offset + range.shift;
    return hadMessageAt(channelLog, { epoch, offset }) ? offset : undefined;
  });
}
