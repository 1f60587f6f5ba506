/**
 * Positions on a channel, and lineages: which epochs continue which, from which offset (docs/history.md "Position"). An epoch has one
 * author, so two copies that end in one epoch are prefixes of each other; that is all that comparing them needs.
 */

import type { Epoch } from '../frames/history.js';
import type { Position } from '../message.js';

export type EpochHistory = readonly Epoch[];
/** The part of an epoch history that maps offsets to epochs. */
type EpochStarts = readonly Pick<Epoch, 'epoch' | 'from'>[];

/** A copy as it is compared: its epochs, oldest first, and its last offset. */
export interface LogRange {
  readonly epochHistory: EpochHistory;
  readonly lastOffset: number;
}

/** Epochs that a lineage keeps; positions of older ones are forgotten. */
export const MAX_EPOCHS = 8;

export function formatPosition({ epoch, offset }: Position): string {
  return epoch === '' ? String(offset) : `${epoch}:${offset}`;
}

/** Places that are the same on every channel: its beginning, and so many messages before its end. */
const EVERYWHERE = /^(?:0|-[1-9][0-9]{0,4})$/;
const POSITION = /^([0-9a-z]{1,16}-[0-9a-z]{1,16}):([0-9]{1,15})$/;

/** Null for a text that no position has. */
export function parsePosition(text: string): Position | null {
  if (EVERYWHERE.test(text)) return { epoch: '', offset: Number(text) };
  const parts = POSITION.exec(text);
  return parts === null ? null : { epoch: parts[1], offset: Number(parts[2]) };
}

/** Why `text` is no position, in words for the caller's error; null when it is one. */
export function validatePosition(text: unknown): string | null {
  if (typeof text === 'string' && parsePosition(text) !== null) return null;
  const shown = typeof text === 'string' ? JSON.stringify(text.slice(0, 40)) : typeof text;
  return `a position must be a text that a subscribe or a message came with, such as "1k2f9x-3:57", or "-20" for the last 20 messages, or "0" for the beginning, not ${shown}`;
}

/** Last offset of the epoch at that place. */
export function endOf({ epochHistory, lastOffset }: LogRange, at: number): number {
  return at + 1 < epochHistory.length ? epochHistory[at + 1].from - 1 : lastOffset;
}

/** Place of the epoch in the lineage, -1 when it is not there. */
export function epochIndex(epochHistory: EpochHistory, epoch: string): number {
  return epochHistory.findIndex((one) => one.epoch === epoch);
}

/** Place of the epoch that wrote that offset. What was before the first one is given to the first. */
export function placeAt(epochHistory: EpochStarts, offset: number): number {
  let at = epochHistory.length - 1;
  while (at > 0 && epochHistory[at].from > offset) at--;
  return at;
}

/** The position of that offset: its epoch is the one that wrote it, never one that has written nothing yet. */
export function positionAt(epochHistory: EpochStarts, offset: number): Position {
  return { epoch: epochHistory[placeAt(epochHistory, offset)].epoch, offset };
}

/** The position is one of that copy: its epoch wrote it there, or begins right after it. */
export function containsPosition(extent: LogRange, { epoch, offset }: Position): boolean {
  const at = epochIndex(extent.epochHistory, epoch);
  return at >= 0 && offset >= extent.epochHistory[at].from - 1 && offset <= endOf(extent, at);
}

/** The position of that offset where its epoch is any of the same history (Since.anyEpoch); null when it is of another one. */
export function positionIn({ epochHistory, lastOffset }: LogRange, { epoch, offset }: Position): Position | null {
  return epochIndex(epochHistory, epoch) >= 0 && offset <= lastOffset ? positionAt(epochHistory, offset) : null;
}

/** Everything in `a` is in `b` as well, as far as offsets go. Epochs that have written nothing do not count. */
export function isPrefix(a: LogRange, b: LogRange): boolean {
  if (a.epochHistory.length === 0) return true;
  const last = placeAt(a.epochHistory, a.lastOffset);
  const { epoch, from } = a.epochHistory[last];
  const at = epochIndex(b.epochHistory, epoch);
  return at >= 0 && b.epochHistory[at].from === from && a.lastOffset <= Math.max(endOf(b, at), from - 1);
}

/** The lineage with one more epoch, which begins after `lastOffset`. An epoch that wrote nothing gives its place, unless it is the root. */
export function continued(epochHistory: EpochHistory, lastOffset: number, epoch: Epoch): Epoch[] {
  const kept = [...epochHistory];
  while (kept.length > 1 && kept[kept.length - 1].from > lastOffset) kept.pop();
  kept.push(epoch);
  return kept.slice(-MAX_EPOCHS);
}
