/**
 * Hand-written codecs for the hot-path data frames: publishes, their acknowledgements, requests and responses. Field
 * numbers match proto/peer.proto, and the tests compare each codec with the protobuf library. A payload is copied once
 * when it is encoded. A decoded payload is a view of the batch buffer, which is never reused.
 */
import type { DurableBatch } from '../core/frames/durable.js';
import type { Publish, PublishAck, RpcRequest, RpcResponse } from '../core/frames/index.js';
import { durableSize, readDurable, writeDurable } from './fast-codec-durable.js';
import { HISTORY, type HistoryFrame, historySize, readHistory, writeHistory } from './fast-codec-history.js';
import {
  BYTES_2,
  BYTES_3,
  BYTES_4,
  BYTES_5,
  BYTES_7,
  type ByteReader,
  bytesSize,
  flagSize,
  MalformedBatch,
  numberSize,
  packedLength,
  putBytes,
  putFlag,
  putNumber,
  putPacked,
  putText,
  textSize,
  VARINT_1,
  VARINT_2,
  VARINT_3,
  VARINT_6,
} from './protobuf.js';
import type { ChannelInterner } from './string-interner.js';

/** The field numbers in `Frame` of the hand-coded frames. All other kinds use reflection (frame-registry.ts). */
export const FAST_FRAMES = {
  publish: 1,
  publishAck: 2,
  rpcRequest: 3,
  rpcResponse: 4,
  durableBatch: 73,
  ...HISTORY,
} as const;
export type FastFrame = Publish | PublishAck | RpcRequest | RpcResponse | DurableBatch | HistoryFrame;

const HAS_FAST_CODEC: boolean[] = [];
for (const number of Object.values(FAST_FRAMES)) HAS_FAST_CODEC[number] = true;
export const hasFastCodec = (number: number): boolean => HAS_FAST_CODEC[number] === true;

/** Returns the encoded size of the frame's message. */
export function fastSize(frame: FastFrame): number {
  switch (frame.kind) {
    case 'publish':
      return (
        numberSize(frame.seq) +
        textSize(frame.channel) +
        flagSize(frame.binary) +
        bytesSize(frame.data.length) +
        textSize(frame.epoch) +
        numberSize(frame.offset) +
        textSize(frame.headers)
      );
    case 'publishAck':
      return numberSize(frame.seq) + bytesSize(packedLength(frame.counts));
    case 'rpcRequest':
      return numberSize(frame.id) + textSize(frame.op) + bytesSize(frame.body.length);
    case 'rpcResponse':
      return numberSize(frame.id) + flagSize(frame.ok) + bytesSize(frame.body.length);
    case 'durableBatch':
      return durableSize(frame);
    default:
      return historySize(frame);
  }
}

/** Writes the frame's message at `start` and returns the end offset. The buffer must have `fastSize` bytes free. */
export function encodeFast(bytes: Buffer, start: number, frame: FastFrame): number {
  let at = start;
  switch (frame.kind) {
    case 'publish':
      at = putNumber(bytes, at, VARINT_1, frame.seq);
      at = putText(bytes, at, BYTES_2, frame.channel);
      at = putFlag(bytes, at, VARINT_3, frame.binary);
      at = putBytes(bytes, at, BYTES_4, frame.data);
      at = putText(bytes, at, BYTES_5, frame.epoch);
      at = putNumber(bytes, at, VARINT_6, frame.offset);
      return putText(bytes, at, BYTES_7, frame.headers);
    case 'publishAck':
      at = putNumber(bytes, at, VARINT_1, frame.seq);
      return putPacked(bytes, at, BYTES_2, frame.counts);
    case 'rpcRequest':
      at = putNumber(bytes, at, VARINT_1, frame.id);
      at = putText(bytes, at, BYTES_2, frame.op);
      return putBytes(bytes, at, BYTES_3, frame.body);
    case 'rpcResponse':
      at = putNumber(bytes, at, VARINT_1, frame.id);
      at = putFlag(bytes, at, VARINT_2, frame.ok);
      return putBytes(bytes, at, BYTES_3, frame.body);
    case 'durableBatch':
      return writeDurable(bytes, at, frame);
    default:
      return writeHistory(bytes, at, frame);
  }
}

const EMPTY: Uint8Array = new Uint8Array(0);

/** Decodes a frame's message, which ends at `from.end`. */
export function decodeFast(number: number, from: ByteReader, names: ChannelInterner): FastFrame {
  switch (number) {
    case FAST_FRAMES.publish:
      return readPublish(from, names);
    case FAST_FRAMES.publishAck:
      return readPublishAck(from);
    case FAST_FRAMES.rpcRequest:
      return readRpcRequest(from);
    case FAST_FRAMES.rpcResponse:
      return readRpcResponse(from);
    case FAST_FRAMES.durableBatch:
      return readDurable(from, names);
    default:
      return readHistory(number, from, names);
  }
}

function readPublish(from: ByteReader, names: ChannelInterner): Publish {
  let seq = 0;
  let channel = '';
  let binary = false;
  let data = EMPTY;
  let epoch = '';
  let offset = 0;
  let headers = '';
  while (from.at < from.end) {
    const tag = from.varint();
    if (tag === VARINT_1) seq = from.varint();
    else if (tag === BYTES_2) channel = names.next(from);
    else if (tag === VARINT_3) binary = from.varint() !== 0;
    else if (tag === BYTES_4) data = from.view();
    else if (tag === BYTES_5) epoch = names.epochs.next(from);
    else if (tag === VARINT_6) offset = from.varint();
    else if (tag === BYTES_7) headers = from.text();
    else from.skip(tag);
  }
  if (channel === '') throw new MalformedBatch('publish frame has no channel');
  return { kind: 'publish', seq, channel, binary, data, epoch, offset, headers };
}

function readPublishAck(from: ByteReader): PublishAck {
  let seq = 0;
  const counts: number[] = [];
  while (from.at < from.end) {
    const tag = from.varint();
    if (tag === VARINT_1) seq = from.varint();
    else if (tag === BYTES_2) {
      const stop = from.span();
      while (from.at < stop) counts.push(from.varint());
      if (from.at > stop) throw new MalformedBatch('publishAck counts are truncated');
    } else if (tag === VARINT_2) counts.push(from.varint());
    else from.skip(tag);
  }
  if (counts.length % 3 !== 0)
    throw new MalformedBatch(`publishAck has ${counts.length} counts; expected a multiple of 3`);
  return { kind: 'publishAck', seq, counts };
}

function readRpcRequest(from: ByteReader): RpcRequest {
  let id = 0;
  let op = '';
  let body = EMPTY;
  while (from.at < from.end) {
    const tag = from.varint();
    if (tag === VARINT_1) id = from.varint();
    else if (tag === BYTES_2) op = from.text();
    else if (tag === BYTES_3) body = from.view();
    else from.skip(tag);
  }
  return { kind: 'rpcRequest', id, op, body };
}

function readRpcResponse(from: ByteReader): RpcResponse {
  let id = 0;
  let ok = false;
  let body = EMPTY;
  while (from.at < from.end) {
    const tag = from.varint();
    if (tag === VARINT_1) id = from.varint();
    else if (tag === VARINT_2) ok = from.varint() !== 0;
    else if (tag === BYTES_3) body = from.view();
    else from.skip(tag);
  }
  return { kind: 'rpcResponse', id, ok, body };
}
