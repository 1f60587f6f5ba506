/** The LevelDB keys of storage formats 2 to 4. The first byte is the kind of the record, and numbers are big-endian. */
import { SHORT_TEXT } from './bytes.js';

export interface KeyRange {
  readonly gt?: Buffer;
  readonly gte?: Buffer;
  readonly lt?: Buffer;
}

const KINDS = {
  attachments: 'a',
  attachmentNames: 'b',
  attachment: 'c',
  dropped: 'd',
  epochs: 'e',
  head: 'h',
  log: 'l',
  node: 'n',
  trimmed: 's',
  totals: 't',
} as const;
type Kind = keyof typeof KINDS;

/** Within a log, the chunks precede the index of idempotency keys. */
const CHUNK = 'c'.charCodeAt(0);
const INDEX = 'i'.charCodeAt(0);
/** The length of a kind and a number. */
const PREFIX_BYTES = 8;

function writeNumber(key: Buffer, at: number, tag: number, value: number): Buffer {
  key.writeUInt32BE(tag * 2 ** 24 + Math.floor(value / 2 ** 32), at);
  key.writeUInt32BE(value >>> 0, at + 4);
  return key;
}

const readNumber = (key: Buffer, at: number): number => key.readUIntBE(at + 1, 3) * 2 ** 32 + key.readUInt32BE(at + 4);

const numbered = (kind: Kind, value: number, extraBytes = 0): Buffer =>
  writeNumber(Buffer.allocUnsafe(PREFIX_BYTES + extraBytes), 0, KINDS[kind].charCodeAt(0), value);

/** Returns the key of a channel's record. Each publish needs some, so short ASCII names avoid the native encoder. */
function named(kind: Kind, channel: string): Buffer {
  if (channel.length > SHORT_TEXT) return Buffer.from(KINDS[kind] + channel);
  const key = Buffer.allocUnsafe(1 + channel.length);
  key[0] = KINDS[kind].charCodeAt(0);
  for (let i = 0; i < channel.length; i++) {
    const code = channel.charCodeAt(i);
    if (code > 127) return Buffer.from(KINDS[kind] + channel);
    key[1 + i] = code;
  }
  return key;
}

/** All keys are between these two. */
export const FIRST_KEY = Buffer.of(0);
export const LAST_KEY = Buffer.of(0xff);

export const NODE_KEY = Buffer.from(KINDS.node);
export const totalsKey = (batch: number): Buffer => numbered('totals', batch);
export const headKey = (channel: string): Buffer => named('head', channel);
export const epochsKey = (channel: string): Buffer => named('epochs', channel);
export const attachmentsKey = (channel: string): Buffer => named('attachments', channel);
export const attachmentNamesKey = (channel: string): Buffer => named('attachmentNames', channel);
/** UTF-8 has no byte 0xff, so it separates any two names. */
export const attachmentKey = (channel: string, name: string): Buffer =>
  Buffer.concat([Buffer.from(KINDS.attachment + channel), LAST_KEY, Buffer.from(name)]);
/** The key of the note that a channel's log has entries before its first offset. */
export const trimmedKey = (channel: string): Buffer => named('trimmed', channel);
/** The key of the note that no channel uses a log any more. */
export const droppedKey = (logId: number): Buffer => numbered('dropped', logId);

export const chunkKey = (logId: number, lastOffset: number): Buffer =>
  writeNumber(numbered('log', logId, PREFIX_BYTES), PREFIX_BYTES, CHUNK, lastOffset);

export function indexKey(logId: number, idempotencyKey: string): Buffer {
  const key = numbered('log', logId, 1 + Buffer.byteLength(idempotencyKey));
  key[PREFIX_BYTES] = INDEX;
  key.write(idempotencyKey, PREFIX_BYTES + 1);
  return key;
}

export const isKind = (key: Buffer, kind: Kind): boolean => key[0] === KINDS[kind].charCodeAt(0);
export const isChunkKey = (key: Buffer): boolean => isKind(key, 'log') && key[PREFIX_BYTES] === CHUNK;

export const channelOf = (key: Buffer): string => key.toString('utf8', 1);
export const logIdOf = (key: Buffer): number => readNumber(key, 0);
export const lastOffsetOf = (key: Buffer): number => readNumber(key, PREFIX_BYTES);

/** Returns the part of a key that follows its kind and its numbers, or null if the key is too short to have them. */
export function textPartOf(key: Buffer): Buffer | null {
  let start = 1;
  if (isKind(key, 'log')) start = key[PREFIX_BYTES] === INDEX ? PREFIX_BYTES + 1 : 2 * PREFIX_BYTES;
  else if (isKind(key, 'dropped') || isKind(key, 'totals')) start = PREFIX_BYTES;
  return key.length < start ? null : key.subarray(start);
}

/** Returns the keys of one kind, or those of them that follow `after`. */
export function rangeOf(kind: Kind, after: Buffer = Buffer.from(KINDS[kind])): KeyRange {
  return { gt: after, lt: Buffer.of(KINDS[kind].charCodeAt(0) + 1) };
}

/** Returns the keys of a log's chunks and index, or those of them that follow `after`. */
export function logRange(logId: number, after = numbered('log', logId)): KeyRange {
  return { gt: after, lt: numbered('log', logId + 1) };
}

/** Returns the keys of the chunks that end at or after `offset`. */
export const chunksFrom = (logId: number, offset: number): KeyRange => ({
  gte: chunkKey(logId, offset),
  lt: indexKey(logId, ''),
});

/** The keys between two bounds, including both. */
export interface KeySpan {
  readonly from: Buffer;
  readonly to: Buffer;
}

export const logSpan = (logId: number): KeySpan => ({ from: numbered('log', logId), to: numbered('log', logId + 1) });

export function attachmentSpans(channel: string): KeySpan[] {
  const split = attachmentKey(channel, '');
  const single = [attachmentsKey(channel), attachmentNamesKey(channel)].map((key) => ({ from: key, to: key }));
  return [...single, { from: split, to: Buffer.concat([split, LAST_KEY]) }];
}
