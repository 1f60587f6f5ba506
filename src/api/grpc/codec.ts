/**
 * Hand-written protobuf codecs for the high-volume PublishStream and Subscribe messages. Field numbers follow
 * proto/lumesh.proto, and tests compare the output with protobufjs. Unary calls use protobufjs.
 */

import { isUtf8 } from 'node:buffer';
import { MAX_ERASES } from '../../core/history/log/erasure.js';
import { formatPosition } from '../../core/history/log/position.js';
import type { Message } from '../../core/message/message.js';
import type { DeadLetter } from '../../core/message/metadata.js';
import type { WriteSuccess } from '../../core/message/outcome.js';
import { backendView } from '../../core/message/views.js';
import type { MeshError } from '../../errors.js';
import {
  ByteReader,
  bytesSize,
  MalformedBatch,
  numberSize,
  putNumber,
  varintLength,
  writeText,
  writeVarint,
} from '../../wire/protobuf.js';
import { StringInterner } from '../../wire/string-interner.js';
import type { SubscribeResult } from '../backend-subscriptions.js';
import { invalid } from '../json.js';
import type { Framed } from './framed-writer.js';

/** The ID to echo in the reply. An ID too large for a number is kept as its raw varint bytes. */
export type RequestId = number | Uint8Array;

export interface PublishRequest {
  readonly channel: string;
  readonly data: Uint8Array;
  readonly binary: boolean;
  readonly id: RequestId;
  /** The idempotency key, if any. */
  readonly idempotencyKey: string | undefined;
  /** The caller's trace context, if any. */
  readonly traceparent: string | undefined;
  /** The client ID of the connection to exclude, if any. */
  readonly exclude: string | undefined;
  readonly ifPosition: string | undefined;
  readonly erases?: readonly string[];
  readonly edit?: boolean;
  readonly wait: boolean;
}

const NO_BYTES = new Uint8Array(0);
/** The longest varint that always fits in a JavaScript number, at seven bits per byte. */
const NUMBER_BYTES = 7;
/** Caches decoded channel names. */
const channels = new StringInterner(() => null);
/** Tags are the field number * 8 plus the wire type (0 for varint, 2 for length-delimited). */
const CHANNEL = 0x0a;
const DATA = 0x12;
const BINARY = 0x18;
const ID = 0x20;
const PATTERN = 0x22;
const SUCCESS = 0x08;
const FAIL = 0x10;
const UNCONFIRMED = 0x1a;
const ERROR = 0x2a;
const KEY = 0x2a;
const TRACEPARENT = 0x32;
const EXCLUDE = 0x3a;
const IF_POSITION = 0x42;
const WAIT = 0x48;
const ERASES = 0x52;
const EDIT = 0x58;
const DUPLICATE = 0x38;
const POSITION = 0x2a;
const BEGAN = 0x32;
const GAP = 0x38;
const DEAD_LETTER = 0x52;
const SENDER = 0x5a;
const SOURCE = 0x62;
const RETRY_OF = 0x6a;
const HEARTBEAT = 0x70;
const REPLY_POSITION = 0x32;
const RECOVERED = 0x10;
const UNREAD = 0x20;
const CREATED = 0x30;
const ACKNOWLEDGED = 0x2a;
const EXECUTED = 0x20;
const ERROR_NAME = 0x2a;
const REASON = 0x1a;

/** Decodes a PublishRequest or throws MalformedBatch. The payload shares memory with the reader. */
export function decodePublish(reader: ByteReader): PublishRequest {
  let channel = '';
  let data: Uint8Array = NO_BYTES;
  let binary = false;
  let id: RequestId = 0;
  let key: string | undefined;
  let traceparent: string | undefined;
  let exclude: string | undefined;
  let ifPosition: string | undefined;
  let wait = true;
  let edit = false;
  let erases: string[] | undefined;
  while (reader.at < reader.end) {
    const tag = reader.varint();
    if (tag === CHANNEL) channel = textOf(reader, channels);
    else if (tag === DATA) data = reader.view();
    else if (tag === BINARY) binary = reader.varint() !== 0;
    else if (tag === KEY) key = textOf(reader) || undefined;
    else if (tag === ID) id = idOf(reader);
    else if (tag === TRACEPARENT) traceparent = reader.text() || undefined;
    else if (tag === EXCLUDE) exclude = reader.text() || undefined;
    else if (tag === IF_POSITION) ifPosition = reader.text() || undefined;
    else if (tag === WAIT) wait = reader.varint() !== 0;
    else if (tag === EDIT) edit = reader.varint() !== 0;
    // One position beyond the limit is enough for the request to be refused.
    else if (tag === ERASES && (erases?.length ?? 0) <= MAX_ERASES) erases = [...(erases ?? []), reader.text()];
    else reader.skip(tag);
  }
  const request = { channel, data, binary, id, idempotencyKey: key, traceparent, exclude, ifPosition, wait };
  return erases === undefined && !edit ? request : { ...request, erases, edit };
}

function idOf(reader: ByteReader): RequestId {
  const { at, bytes } = reader;
  let end = at + 1;
  while (end < reader.end && bytes[end - 1] >= 0x80) end++;
  if (end - at <= NUMBER_BYTES) return reader.varint();
  // A 64-bit varint has at most ten bytes.
  if (end - at > 10 || bytes[end - 1] >= 0x80) throw new MalformedBatch('the id exceeds 64 bits');
  reader.at = end;
  return bytes.subarray(at, end);
}

/** Reads a string and validates its UTF-8. `known` caches frequently repeated values. */
function textOf(reader: ByteReader, known?: StringInterner): string {
  const { at, bytes } = reader;
  const text = known === undefined ? reader.text() : known.next(reader);
  // Invalid UTF-8 decodes to U+FFFD, so the bytes need checking only if that character is present.
  if (text.includes('\ufffd') && !isUtf8(new ByteReader(bytes, at).view()))
    throw new MalformedBatch('a string is not valid UTF-8');
  return text;
}

/** Rejects text payloads with invalid UTF-8, which would make WebSocket clients disconnect. */
export function validatePayload({
  data,
  binary,
}: {
  readonly data: Uint8Array;
  readonly binary: boolean;
}): MeshError | null {
  if (binary || isUtf8(data)) return null;
  return invalid('the data of a text message must be UTF-8; send other bytes as binary');
}

/**
 * The common PublishReply, with no error or unconfirmed nodes. It encodes itself directly into the batch to avoid an
 * allocation.
 */
class CountsReply implements Framed {
  readonly length: number;
  private readonly position: string;

  constructor(
    private readonly id: RequestId,
    private readonly result: WriteSuccess,
  ) {
    this.position = result.position === undefined ? '' : formatPosition(result.position);
    this.length = countsSize(result) + idSize(id) + bytesSize(this.position.length);
  }

  copy(target: Buffer, at: number): void {
    putPosition(target, putId(target, putCounts(target, at, this.result), this.id), this.position);
  }
}

/** Encodes a PublishReply. `error` is null on success. */
export function encodeReply(id: RequestId, error: MeshError | null, result: WriteSuccess): Framed {
  if (error === null && result.unconfirmed.length === 0 && result.kind === 'accepted')
    return new CountsReply(id, result);
  const parts: Uint8Array[] = [];
  const head = Buffer.allocUnsafe(countsSize(result));
  if (error === null) {
    putCounts(head, 0, result);
    parts.push(head);
  }
  for (const node of result.unconfirmed) parts.push(field(UNCONFIRMED, Buffer.from(node)));
  const tail = Buffer.allocUnsafe(idSize(id));
  putId(tail, 0, id);
  parts.push(tail);
  if (error !== null) parts.push(field(ERROR, encodeError(error)));
  if (result.position !== undefined) parts.push(field(REPLY_POSITION, Buffer.from(formatPosition(result.position))));
  if (result.kind === 'duplicate') parts.push(Buffer.from([DUPLICATE, 1]));
  return Buffer.concat(parts);
}

/** Encodes a Message. `pattern` is the matching pattern, or null for a channel subscription. */
export function encodeMessage(message: Message, pattern: string | null): Buffer {
  const { channel, data, binary, position } = message;
  const parts = [field(CHANNEL, Buffer.from(channel))];
  if (data.length > 0) parts.push(field(DATA, data));
  if (binary) parts.push(Buffer.from([BINARY, 1]));
  if (pattern !== null) parts.push(field(PATTERN, Buffer.from(pattern)));
  if (position !== undefined) parts.push(field(POSITION, Buffer.from(formatPosition(position))));
  const { deadLetter, sender, source, retryOf } = backendView(message);
  if (deadLetter !== undefined) parts.push(field(DEAD_LETTER, encodeDeadLetter(deadLetter)));
  if (sender !== undefined) parts.push(field(SENDER, encodeTexts(sender.user, sender.client)));
  if (source !== undefined) parts.push(field(SOURCE, encodeTexts(source.channel, source.position)));
  if (retryOf !== undefined) parts.push(field(RETRY_OF, encodeDeadLetter(retryOf)));
  return Buffer.concat(parts);
}

/** Encodes string fields whose numbers begin at 1. */
const encodeTexts = (...texts: string[]): Buffer =>
  Buffer.concat(texts.map((text, i) => field((i + 1) * 8 + 2, Buffer.from(text))));

function encodeDeadLetter({ channel, consumer, position, attempts, error }: DeadLetter): Buffer {
  const parts = [encodeTexts(channel, consumer, position), number(4 * 8, attempts)];
  return Buffer.concat(error ? [...parts, field(ERROR, Buffer.from(error))] : parts);
}

/** Encodes a Message that reports the result of a recovery. */
export function encodeBeginning(channel: string, result: SubscribeResult): Buffer {
  const { position, recovered, reason, unread, acknowledged } = result;
  const parts: Buffer[] = [];
  if (position !== null) parts.push(field(CHANNEL, Buffer.from(formatPosition(position))));
  if (recovered !== false) parts.push(Buffer.from([RECOVERED, 1]));
  if (reason !== null) parts.push(field(REASON, Buffer.from(reason)));
  if (unread !== undefined) parts.push(number(UNREAD, unread), field(ACKNOWLEDGED, Buffer.from(acknowledged!)));
  if (result.created) parts.push(number(CREATED, 1));
  return Buffer.concat([field(CHANNEL, Buffer.from(channel)), field(BEGAN, Buffer.concat(parts))]);
}

/** Encodes a Message that reports lost messages. A null channel means that any channel may be affected. */
export function encodeGap(channel: string | null, pattern: string | null): Buffer {
  const texts = [field(CHANNEL, Buffer.from(channel ?? '')), field(PATTERN, Buffer.from(pattern ?? ''))];
  return Buffer.concat([...texts, Buffer.from([GAP, 1])]);
}

export const HEARTBEAT_MESSAGE = Buffer.from([HEARTBEAT, 1]);

function encodeError(error: MeshError): Buffer {
  const parts = [number(SUCCESS, error.code), field(DATA, Buffer.from(error.message))];
  if (error.retryAfter !== undefined) parts.push(number(BINARY, Math.ceil(error.retryAfter * 1000)));
  if (error.executed === false) parts.push(Buffer.from([EXECUTED, 0]));
  parts.push(field(ERROR_NAME, Buffer.from(error.kind)));
  return Buffer.concat(parts);
}

const countsSize = ({ success, fail }: WriteSuccess): number => numberSize(success) + numberSize(fail);
const idSize = (id: RequestId): number => (typeof id === 'number' ? numberSize(id) : 1 + id.length);

function putCounts(bytes: Buffer, at: number, { success, fail }: WriteSuccess): number {
  return putNumber(bytes, putNumber(bytes, at, SUCCESS, success), FAIL, fail);
}

/** Writes the position field. A position is ASCII and shorter than 128 bytes, so its length takes one byte. */
function putPosition(bytes: Buffer, at: number, position: string): number {
  if (position === '') return at;
  bytes[at] = REPLY_POSITION;
  bytes[at + 1] = position.length;
  return writeText(bytes, at + 2, position, position.length);
}

function putId(bytes: Buffer, at: number, id: RequestId): number {
  if (typeof id === 'number') return putNumber(bytes, at, ID, id);
  bytes[at] = ID;
  for (let i = 0; i < id.length; i++) bytes[at + 1 + i] = id[i];
  return at + 1 + id.length;
}

function number(tag: number, value: number): Buffer {
  const bytes = Buffer.alloc(1 + varintLength(value));
  bytes[0] = tag;
  writeVarint(bytes, 1, value);
  return bytes;
}

function field(tag: number, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(1 + varintLength(content.length) + content.length);
  bytes[0] = tag;
  bytes.set(content, writeVarint(bytes, 1, content.length));
  return bytes;
}
