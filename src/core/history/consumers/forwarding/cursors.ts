/**
 * A cursor marks the messages of a channel that still wait to be copied to one target. It exists only while there are any.
 * All cursors of a channel are one attachment. See docs/internals/consumers.md.
 */

import type { ForwardRule } from '../../../mesh-options.js';
import type { LedChannel } from '../../durable/service/led-channel.js';
import type { ConsumerId } from '../protocol.js';
import { attachmentName, consumersIn, decodeRecord } from '../record.js';

export interface Cursor {
  readonly to: string;
  /** The messages after this offset are waiting. */
  readonly offset: number;
  /** No waiting message was stored before this time, in the cluster's running time. */
  readonly since: number;
}

type Attachments = ReadonlyMap<string, Uint8Array>;

const NAME = 'forward';
const NONE: readonly Cursor[] = [];
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export const isCursorsName = (name: string): boolean => name === NAME;
export const hasCursors = (attachments: Attachments): boolean => attachments.has(NAME);

export function cursorsIn(attachments: Attachments): readonly Cursor[] {
  const value = attachments.get(NAME);
  return value === undefined ? NONE : JSON.parse(decoder.decode(value));
}

/** Stores the cursors that have waiting messages, and returns them. */
export function storeCursors(
  log: Pick<LedChannel, 'lastOffset' | 'attach'>,
  cursors: readonly Cursor[],
): readonly Cursor[] {
  const open = cursors.filter(({ offset }) => offset < log.lastOffset);
  log.attach(NAME, open.length === 0 ? null : encoder.encode(JSON.stringify(open)));
  return open;
}

/** Returns true if an acknowledgement of this consumer prevents the rule's copy. */
export const countsFor = ({ unacknowledgedMs, consumers }: ForwardRule, { user, name }: ConsumerId): boolean =>
  unacknowledgedMs !== undefined && user !== '' && (consumers?.includes(name) ?? true);

/** Returns a function that counts the offsets after `after` and up to `last` for which no acknowledgement prevents the copy. */
export function unacknowledgedIn(
  { name, attachments }: LedChannel,
  rule: ForwardRule,
): (after: number, last: number) => number {
  const records = consumersIn(name, attachments)
    .filter((id) => countsFor(rule, id))
    .map((id) => decodeRecord(attachments.get(attachmentName(id))!))
    .sort((a, b) => a.start - b.start);
  return (after, last) => {
    let count = 0;
    let counted = after;
    for (const { start, offset } of records) {
      count += Math.max(0, Math.min(start, last) - counted);
      counted = Math.max(counted, offset);
    }
    return count + Math.max(0, last - counted);
  };
}
