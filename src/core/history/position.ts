/**
 * Positions on a channel, and lineages: which epochs continue which, from which offset (docs/history.md "Position"). An epoch has one
 * author, so two copies that end in one epoch are prefixes of each other; that is all that comparing them needs.
 */

import type { Epoch } from '../frames/history.js';
import type { Position } from '../message.js';

export type EpochHistory = readonly Epoch[];

/** A copy as it is compared: its epochs, oldest first, and its last offset. */
export interface LogRange {
  readonly lineage: EpochHistory;
  readonly top: number;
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
export function endOf({ lineage, top }: LogRange, at: number): number {
  return at + 1 < lineage.length ? lineage[at + 1].from - 1 : top;
}

/** Place of the epoch in the lineage, -1 when it is not there. */
export function epochIndex(lineage: EpochHistory, epoch: string): number {
  return lineage.findIndex((one) => one.epoch === epoch);
}

/** Place of the epoch that wrote that offset. What was before the first one is given to the first. */
export function placeAt(lineage: EpochHistory, offset: number): number {
  let at = lineage.length - 1;
  while (at > 0 && lineage[at].from > offset) at--;
  return at;
}

/** The position of that offset: its epoch is the one that wrote it, never one that has written nothing yet. */
export function positionAt(lineage: EpochHistory, offset: number): Position {
  return { epoch: lineage[placeAt(lineage, offset)].epoch, offset };
}

/** The position is one of that copy: its epoch wrote it there, or begins right after it. */
export function containsPosition(extent: LogRange, { epoch, offset }: Position): boolean {
  const at = epochIndex(extent.lineage, epoch);
  return at >= 0 && offset >= extent.lineage[at].from - 1 && offset <= endOf(extent, at);
}

/** The position of that offset where its epoch is any of the same history (Since.anyEpoch); null when it is of another one. */
export function positionIn({ lineage, top }: LogRange, { epoch, offset }: Position): Position | null {
  return epochIndex(lineage, epoch) >= 0 && offset <= top ? positionAt(lineage, offset) : null;
}

/** Everything in `a` is in `b` as well, as far as offsets go. Epochs that have written nothing do not count. */
export function isPrefix(a: LogRange, b: LogRange): boolean {
  if (a.lineage.length === 0) return true;
  const last = placeAt(a.lineage, a.top);
  const { epoch, from } = a.lineage[last];
  const at = epochIndex(b.lineage, epoch);
  return at >= 0 && b.lineage[at].from === from && a.top <= Math.max(endOf(b, at), from - 1);
}

/** The lineage with one more epoch, which begins after `top`. An epoch that wrote nothing gives its place, unless it is the root. */
export function continued(lineage: EpochHistory, top: number, epoch: Epoch): Epoch[] {
  const kept = [...lineage];
  while (kept.length > 1 && kept[kept.length - 1].from > top) kept.pop();
  kept.push(epoch);
  return kept.slice(-MAX_EPOCHS);
}
