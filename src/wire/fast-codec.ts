/**
 * Generated from proto/peer.proto by `node scripts/peer-codecs.mjs`. Do not edit.
 *
 * The codecs of the frequent frames. A payload is copied once when it is encoded. A decoded payload is a view of the
 * batch buffer, which is never reused.
 */
// biome-ignore-all format: the generator writes one line for each field.

import type { Attachment, DurableBatch, LogSegment, OffsetRange, Publisher, ReplicaSummary, ReportDigest } from '../core/frames/durable.js';
import type { Append, Appended, Epoch, Replicate, ReplicateAck, StoredEntry } from '../core/frames/history.js';
import type { Publish, PublishAck, RpcRequest, RpcResponse } from '../core/frames/index.js';
import * as wire from './protobuf.js';
import type { ChannelInterner } from './string-interner.js';

const OUTCOME_VALUES: readonly Appended['outcome'][] = ['accepted', 'known', 'refused', 'conflict', 'full', 'key_exists', 'key_not_found', 'version', 'too_many_keys', 'map_too_large', 'maps_full', 'key_changed', 'client_maps_full', 'client_limit', 'unknown_position'];
const ACTION_VALUES: readonly LogSegment['action'][] = ['append', 'stage', 'replace', 'drop', 'discard', 'fetch', 'fetched', 'read', 'findKey', 'page', 'fill', 'setAside'];

export type FastFrame = Publish | PublishAck | RpcRequest | RpcResponse | Append | Appended | Replicate | ReplicateAck | DurableBatch;

/** The field numbers in `Frame`. */
export const FAST_FRAMES = { publish: 1, publishAck: 2, rpcRequest: 3, rpcResponse: 4, append: 9, appended: 10, replicate: 11, replicateAck: 12, durableBatch: 73 } as const;

export function isFastFrame(frame: { readonly kind: string }): frame is FastFrame {
  switch (frame.kind) {
    case 'publish':
    case 'publishAck':
    case 'rpcRequest':
    case 'rpcResponse':
    case 'append':
    case 'appended':
    case 'replicate':
    case 'replicateAck':
    case 'durableBatch':
      return true;
    default:
      return false;
  }
}

/** Returns the encoded size of the frame's message. */
export function fastSize(frame: FastFrame): number {
  switch (frame.kind) {
    case 'publish': return sizeOfPublish(frame);
    case 'publishAck': return sizeOfPublishAck(frame);
    case 'rpcRequest': return sizeOfRpcRequest(frame);
    case 'rpcResponse': return sizeOfRpcResponse(frame);
    case 'append': return sizeOfAppend(frame);
    case 'appended': return sizeOfAppended(frame);
    case 'replicate': return sizeOfReplicate(frame);
    case 'replicateAck': return sizeOfReplicateAck(frame);
    case 'durableBatch': return sizeOfDurableBatch(frame);
  }
}

/** Writes the frame's message at `start` and returns the end offset. The buffer must have `fastSize` bytes free. */
export function encodeFast(buffer: Buffer, start: number, frame: FastFrame): number {
  switch (frame.kind) {
    case 'publish': return writePublish(buffer, start, frame);
    case 'publishAck': return writePublishAck(buffer, start, frame);
    case 'rpcRequest': return writeRpcRequest(buffer, start, frame);
    case 'rpcResponse': return writeRpcResponse(buffer, start, frame);
    case 'append': return writeAppend(buffer, start, frame);
    case 'appended': return writeAppended(buffer, start, frame);
    case 'replicate': return writeReplicate(buffer, start, frame);
    case 'replicateAck': return writeReplicateAck(buffer, start, frame);
    case 'durableBatch': return writeDurableBatch(buffer, start, frame);
  }
}

/** Decodes a frame's message, which ends at `reader.end`. Returns null if this file has no codec for the number. */
export function decodeFast(number: number, reader: wire.ByteReader, names: ChannelInterner): FastFrame | null {
  switch (number) {
    case 1: return readPublish(reader, reader.end, names);
    case 2: return readPublishAck(reader, reader.end);
    case 3: return readRpcRequest(reader, reader.end);
    case 4: return readRpcResponse(reader, reader.end);
    case 9: return readAppend(reader, reader.end, names);
    case 10: return readAppended(reader, reader.end, names);
    case 11: return readReplicate(reader, reader.end, names);
    case 12: return readReplicateAck(reader, reader.end);
    case 73: return readDurableBatch(reader, reader.end, names);
    default: return null;
  }
}

function sizeOfPublish(message: Publish): number {
  let size = 0;
  if (message.seq !== 0) size += 1 + wire.varintLength(message.seq);
  if (message.channel !== '') size += 1 + wire.stringSize(message.channel);
  if (message.binary) size += 1 + 1;
  if (message.data.length !== 0) size += 1 + wire.prefixedSize(message.data.length);
  if (message.epoch !== '') size += 1 + wire.stringSize(message.epoch);
  if (message.offset !== 0) size += 1 + wire.varintLength(message.offset);
  if (message.headers !== '') size += 1 + wire.stringSize(message.headers);
  return size;
}

function writePublish(buffer: Buffer, start: number, message: Publish): number {
  let at = start;
  if (message.seq !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.seq); }
  if (message.channel !== '') { buffer[at++] = 18; at = wire.writeString(buffer, at, message.channel); }
  if (message.binary) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, 1); }
  if (message.data.length !== 0) { buffer[at++] = 34; at = wire.writeBytes(buffer, at, message.data); }
  if (message.epoch !== '') { buffer[at++] = 42; at = wire.writeString(buffer, at, message.epoch); }
  if (message.offset !== 0) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, message.offset); }
  if (message.headers !== '') { buffer[at++] = 58; at = wire.writeString(buffer, at, message.headers); }
  return at;
}

function readPublish(reader: wire.ByteReader, stop: number, names: ChannelInterner): Publish {
  let seq = 0;
  let channel = '';
  let binary = false;
  let data = wire.NO_BYTES;
  let epoch = '';
  let offset = 0;
  let headers = '';
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: seq = reader.varint(); break;
      case 18: channel = names.next(reader); break;
      case 24: binary = reader.varint() !== 0; break;
      case 34: data = reader.view(); break;
      case 42: epoch = names.epochs.next(reader); break;
      case 48: offset = reader.varint(); break;
      case 58: headers = reader.text(); break;
      default: reader.skip(tag);
    }
  }
  if (channel === '') throw new wire.MalformedBatch('publish frame has no channel');
  return { kind: 'publish', seq, channel, binary, data, epoch, offset, headers };
}

function sizeOfPublishAck(message: PublishAck): number {
  let size = 0;
  if (message.seq !== 0) size += 1 + wire.varintLength(message.seq);
  if (message.counts.length !== 0) size += 1 + wire.prefixedSize(wire.packedLength(message.counts));
  return size;
}

function writePublishAck(buffer: Buffer, start: number, message: PublishAck): number {
  let at = start;
  if (message.seq !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.seq); }
  if (message.counts.length !== 0) { buffer[at++] = 18; at = wire.writePacked(buffer, at, message.counts); }
  return at;
}

function readPublishAck(reader: wire.ByteReader, stop: number): PublishAck {
  let seq = 0;
  const counts: number[] = [];
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: seq = reader.varint(); break;
      case 18: reader.packed(counts); break;
      case 16: counts.push(reader.varint()); break;
      default: reader.skip(tag);
    }
  }
  if (counts.length % 3 !== 0) throw new wire.MalformedBatch(`publishAck has ${counts.length} counts; expected a multiple of 3`);
  return { kind: 'publishAck', seq, counts };
}

function sizeOfRpcRequest(message: RpcRequest): number {
  let size = 0;
  if (message.id !== 0) size += 1 + wire.varintLength(message.id);
  if (message.op !== '') size += 1 + wire.stringSize(message.op);
  if (message.body.length !== 0) size += 1 + wire.prefixedSize(message.body.length);
  return size;
}

function writeRpcRequest(buffer: Buffer, start: number, message: RpcRequest): number {
  let at = start;
  if (message.id !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.id); }
  if (message.op !== '') { buffer[at++] = 18; at = wire.writeString(buffer, at, message.op); }
  if (message.body.length !== 0) { buffer[at++] = 26; at = wire.writeBytes(buffer, at, message.body); }
  return at;
}

function readRpcRequest(reader: wire.ByteReader, stop: number): RpcRequest {
  let id = 0;
  let op = '';
  let body = wire.NO_BYTES;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: id = reader.varint(); break;
      case 18: op = reader.text(); break;
      case 26: body = reader.view(); break;
      default: reader.skip(tag);
    }
  }
  return { kind: 'rpcRequest', id, op, body };
}

function sizeOfRpcResponse(message: RpcResponse): number {
  let size = 0;
  if (message.id !== 0) size += 1 + wire.varintLength(message.id);
  if (message.ok) size += 1 + 1;
  if (message.body.length !== 0) size += 1 + wire.prefixedSize(message.body.length);
  return size;
}

function writeRpcResponse(buffer: Buffer, start: number, message: RpcResponse): number {
  let at = start;
  if (message.id !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.id); }
  if (message.ok) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, 1); }
  if (message.body.length !== 0) { buffer[at++] = 26; at = wire.writeBytes(buffer, at, message.body); }
  return at;
}

function readRpcResponse(reader: wire.ByteReader, stop: number): RpcResponse {
  let id = 0;
  let ok = false;
  let body = wire.NO_BYTES;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: id = reader.varint(); break;
      case 16: ok = reader.varint() !== 0; break;
      case 26: body = reader.view(); break;
      default: reader.skip(tag);
    }
  }
  return { kind: 'rpcResponse', id, ok, body };
}

function sizeOfAppend(message: Append): number {
  let size = 0;
  if (message.id !== 0) size += 1 + wire.varintLength(message.id);
  if (message.channel !== '') size += 1 + wire.stringSize(message.channel);
  if (message.key !== '') size += 1 + wire.stringSize(message.key);
  if (message.binary) size += 1 + 1;
  if (message.data.length !== 0) size += 1 + wire.prefixedSize(message.data.length);
  if (message.seq !== 0) size += 1 + wire.varintLength(message.seq);
  if (message.after !== 0) size += 1 + wire.varintLength(message.after);
  if (message.size !== 0) size += 1 + wire.varintLength(message.size);
  if (message.ttlMs !== 0) size += 1 + wire.varintLength(message.ttlMs);
  if (message.headers !== '') size += 1 + wire.stringSize(message.headers);
  if (message.durable) size += 1 + 1;
  if (message.haltsIfFull) size += 1 + 1;
  return size;
}

function writeAppend(buffer: Buffer, start: number, message: Append): number {
  let at = start;
  if (message.id !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.id); }
  if (message.channel !== '') { buffer[at++] = 18; at = wire.writeString(buffer, at, message.channel); }
  if (message.key !== '') { buffer[at++] = 26; at = wire.writeString(buffer, at, message.key); }
  if (message.binary) { buffer[at++] = 32; at = wire.writeVarint(buffer, at, 1); }
  if (message.data.length !== 0) { buffer[at++] = 42; at = wire.writeBytes(buffer, at, message.data); }
  if (message.seq !== 0) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, message.seq); }
  if (message.after !== 0) { buffer[at++] = 56; at = wire.writeVarint(buffer, at, message.after); }
  if (message.size !== 0) { buffer[at++] = 64; at = wire.writeVarint(buffer, at, message.size); }
  if (message.ttlMs !== 0) { buffer[at++] = 72; at = wire.writeVarint(buffer, at, message.ttlMs); }
  if (message.headers !== '') { buffer[at++] = 82; at = wire.writeString(buffer, at, message.headers); }
  if (message.durable) { buffer[at++] = 88; at = wire.writeVarint(buffer, at, 1); }
  if (message.haltsIfFull) { buffer[at++] = 96; at = wire.writeVarint(buffer, at, 1); }
  return at;
}

function readAppend(reader: wire.ByteReader, stop: number, names: ChannelInterner): Append {
  let id = 0;
  let channel = '';
  let key = '';
  let binary = false;
  let data = wire.NO_BYTES;
  let seq = 0;
  let after = 0;
  let size = 0;
  let ttlMs = 0;
  let headers = '';
  let durable = false;
  let haltsIfFull = false;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: id = reader.varint(); break;
      case 18: channel = names.next(reader); break;
      case 26: key = reader.text(); break;
      case 32: binary = reader.varint() !== 0; break;
      case 42: data = reader.view(); break;
      case 48: seq = reader.varint(); break;
      case 56: after = reader.varint(); break;
      case 64: size = reader.varint(); break;
      case 72: ttlMs = reader.varint(); break;
      case 82: headers = reader.text(); break;
      case 88: durable = reader.varint() !== 0; break;
      case 96: haltsIfFull = reader.varint() !== 0; break;
      default: reader.skip(tag);
    }
  }
  if (channel === '') throw new wire.MalformedBatch('append frame has no channel');
  return { kind: 'append', id, channel, key, binary, data, seq, after, size, ttlMs, headers, durable, haltsIfFull };
}

function sizeOfAppended(message: Appended): number {
  let size = 0;
  if (message.id !== 0) size += 1 + wire.varintLength(message.id);
  if (message.outcome !== 'accepted') size += 1 + wire.varintLength(OUTCOME_VALUES.indexOf(message.outcome));
  if (message.epoch !== '') size += 1 + wire.stringSize(message.epoch);
  if (message.offset !== 0) size += 1 + wire.varintLength(message.offset);
  if (message.success !== 0) size += 1 + wire.varintLength(message.success);
  if (message.fail !== 0) size += 1 + wire.varintLength(message.fail);
  for (let i = 0; i < message.unconfirmed.length; i++) size += 1 + wire.stringSize(message.unconfirmed[i]);
  if (message.blocker !== '') size += 1 + wire.stringSize(message.blocker);
  return size;
}

function writeAppended(buffer: Buffer, start: number, message: Appended): number {
  let at = start;
  if (message.id !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.id); }
  if (message.outcome !== 'accepted') { buffer[at++] = 16; at = wire.writeVarint(buffer, at, OUTCOME_VALUES.indexOf(message.outcome)); }
  if (message.epoch !== '') { buffer[at++] = 26; at = wire.writeString(buffer, at, message.epoch); }
  if (message.offset !== 0) { buffer[at++] = 32; at = wire.writeVarint(buffer, at, message.offset); }
  if (message.success !== 0) { buffer[at++] = 40; at = wire.writeVarint(buffer, at, message.success); }
  if (message.fail !== 0) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, message.fail); }
  for (let i = 0; i < message.unconfirmed.length; i++) { buffer[at++] = 58; at = wire.writeString(buffer, at, message.unconfirmed[i]); }
  if (message.blocker !== '') { buffer[at++] = 66; at = wire.writeString(buffer, at, message.blocker); }
  return at;
}

function readAppended(reader: wire.ByteReader, stop: number, names: ChannelInterner): Appended {
  let id = 0;
  let outcome = 0;
  let epoch = '';
  let offset = 0;
  let success = 0;
  let fail = 0;
  let unconfirmed: readonly string[] = wire.NO_ELEMENTS;
  let blocker = '';
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: id = reader.varint(); break;
      case 16: outcome = reader.varint(); break;
      case 26: epoch = names.epochs.next(reader); break;
      case 32: offset = reader.varint(); break;
      case 40: success = reader.varint(); break;
      case 48: fail = reader.varint(); break;
      case 58: unconfirmed = wire.added(unconfirmed, reader.text()); break;
      case 66: blocker = reader.text(); break;
      default: reader.skip(tag);
    }
  }
  return { kind: 'appended', id, outcome: wire.enumValue(OUTCOME_VALUES, outcome, 'appended.outcome'), epoch, offset, success, fail, unconfirmed, blocker };
}

function sizeOfReplicate(message: Replicate): number {
  let size = 0;
  if (message.channel !== '') size += 1 + wire.stringSize(message.channel);
  if (message.epoch !== '') size += 1 + wire.stringSize(message.epoch);
  if (message.from !== 0) size += 1 + wire.varintLength(message.from);
  for (let i = 0; i < message.entries.length; i++) size += 1 + wire.prefixedSize(sizeOfStoredEntry(message.entries[i]));
  for (let i = 0; i < message.epochHistory.length; i++) size += 1 + wire.prefixedSize(sizeOfEpoch(message.epochHistory[i]));
  if (message.base !== 0) size += 1 + wire.varintLength(message.base);
  if (message.size !== 0) size += 1 + wire.varintLength(message.size);
  if (message.ttlMs !== 0) size += 1 + wire.varintLength(message.ttlMs);
  if (message.notifyOffset !== 0) size += 1 + wire.varintLength(message.notifyOffset);
  if (message.id !== 0) size += 1 + wire.varintLength(message.id);
  if (message.purgedOffset !== 0) size += 1 + wire.varintLength(message.purgedOffset);
  if (message.logAgeMs !== 0) size += 1 + wire.varintLength(message.logAgeMs);
  if (message.seenViews !== 0) size += 1 + wire.varintLength(message.seenViews);
  if (message.droppedOrigin !== '') size += 1 + wire.stringSize(message.droppedOrigin);
  return size;
}

function writeReplicate(buffer: Buffer, start: number, message: Replicate): number {
  let at = start;
  if (message.channel !== '') { buffer[at++] = 10; at = wire.writeString(buffer, at, message.channel); }
  if (message.epoch !== '') { buffer[at++] = 18; at = wire.writeString(buffer, at, message.epoch); }
  if (message.from !== 0) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, message.from); }
  for (let i = 0; i < message.entries.length; i++) { buffer[at++] = 34; at = writeStoredEntry(buffer, wire.writeVarint(buffer, at, sizeOfStoredEntry(message.entries[i])), message.entries[i]); }
  for (let i = 0; i < message.epochHistory.length; i++) { buffer[at++] = 42; at = writeEpoch(buffer, wire.writeVarint(buffer, at, sizeOfEpoch(message.epochHistory[i])), message.epochHistory[i]); }
  if (message.base !== 0) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, message.base); }
  if (message.size !== 0) { buffer[at++] = 56; at = wire.writeVarint(buffer, at, message.size); }
  if (message.ttlMs !== 0) { buffer[at++] = 64; at = wire.writeVarint(buffer, at, message.ttlMs); }
  if (message.notifyOffset !== 0) { buffer[at++] = 72; at = wire.writeVarint(buffer, at, message.notifyOffset); }
  if (message.id !== 0) { buffer[at++] = 80; at = wire.writeVarint(buffer, at, message.id); }
  if (message.purgedOffset !== 0) { buffer[at++] = 88; at = wire.writeVarint(buffer, at, message.purgedOffset); }
  if (message.logAgeMs !== 0) { buffer[at++] = 96; at = wire.writeVarint(buffer, at, message.logAgeMs); }
  if (message.seenViews !== 0) { buffer[at++] = 104; at = wire.writeVarint(buffer, at, message.seenViews); }
  if (message.droppedOrigin !== '') { buffer[at++] = 114; at = wire.writeString(buffer, at, message.droppedOrigin); }
  return at;
}

function readReplicate(reader: wire.ByteReader, stop: number, names: ChannelInterner): Replicate {
  let id = 0;
  let channel = '';
  let epoch = '';
  let from = 0;
  let entries: readonly StoredEntry[] = wire.NO_ELEMENTS;
  let epochHistory: readonly Epoch[] = wire.NO_ELEMENTS;
  let base = 0;
  let size = 0;
  let ttlMs = 0;
  let notifyOffset = 0;
  let purgedOffset = 0;
  let logAgeMs = 0;
  let seenViews = 0;
  let droppedOrigin = '';
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 80: id = reader.varint(); break;
      case 10: channel = names.next(reader); break;
      case 18: epoch = names.epochs.next(reader); break;
      case 24: from = reader.varint(); break;
      case 34: entries = wire.added(entries, readStoredEntry(reader, reader.span())); break;
      case 42: epochHistory = wire.added(epochHistory, readEpoch(reader, reader.span())); break;
      case 48: base = reader.varint(); break;
      case 56: size = reader.varint(); break;
      case 64: ttlMs = reader.varint(); break;
      case 72: notifyOffset = reader.varint(); break;
      case 88: purgedOffset = reader.varint(); break;
      case 96: logAgeMs = reader.varint(); break;
      case 104: seenViews = reader.varint(); break;
      case 114: droppedOrigin = reader.text(); break;
      default: reader.skip(tag);
    }
  }
  if (channel === '') throw new wire.MalformedBatch('replicate frame has no channel');
  return { kind: 'replicate', id, channel, epoch, from, entries, epochHistory, base, size, ttlMs, notifyOffset, purgedOffset, logAgeMs, seenViews, droppedOrigin };
}

function sizeOfReplicateAck(message: ReplicateAck): number {
  let size = 0;
  if (message.first !== 0) size += 1 + wire.varintLength(message.first);
  if (message.last !== 0) size += 1 + wire.varintLength(message.last);
  if (message.fits) size += 1 + 1;
  return size;
}

function writeReplicateAck(buffer: Buffer, start: number, message: ReplicateAck): number {
  let at = start;
  if (message.first !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.first); }
  if (message.last !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.last); }
  if (message.fits) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, 1); }
  return at;
}

function readReplicateAck(reader: wire.ByteReader, stop: number): ReplicateAck {
  let first = 0;
  let last = 0;
  let fits = false;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: first = reader.varint(); break;
      case 16: last = reader.varint(); break;
      case 24: fits = reader.varint() !== 0; break;
      default: reader.skip(tag);
    }
  }
  return { kind: 'replicateAck', first, last, fits };
}

function sizeOfDurableBatch(message: DurableBatch): number {
  let size = 0;
  if (message.term !== 0) size += 1 + wire.varintLength(message.term);
  if (message.id !== 0) size += 1 + wire.varintLength(message.id);
  for (let i = 0; i < message.segments.length; i++) size += 1 + wire.prefixedSize(sizeOfLogSegment(message.segments[i]));
  if (message.synced !== 0) size += 1 + wire.varintLength(message.synced);
  for (let i = 0; i < message.reports.length; i++) size += 1 + wire.prefixedSize(sizeOfReplicaSummary(message.reports[i]));
  if (message.hasReported) size += 1 + 1;
  if (message.reportedUpTo !== '') size += 1 + wire.stringSize(message.reportedUpTo);
  if (message.reviewedUpTo !== '') size += 1 + wire.stringSize(message.reviewedUpTo);
  for (let i = 0; i < message.queries.length; i++) size += 1 + wire.stringSize(message.queries[i]);
  for (let i = 0; i < message.answers.length; i++) size += 1 + wire.prefixedSize(sizeOfReplicaSummary(message.answers[i]));
  for (let i = 0; i < message.digests.length; i++) size += 1 + wire.prefixedSize(sizeOfReportDigest(message.digests[i]));
  for (let i = 0; i < message.wanted.length; i++) size += 1 + wire.stringSize(message.wanted[i]);
  return size;
}

function writeDurableBatch(buffer: Buffer, start: number, message: DurableBatch): number {
  let at = start;
  if (message.term !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.term); }
  if (message.id !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.id); }
  for (let i = 0; i < message.segments.length; i++) { buffer[at++] = 26; at = writeLogSegment(buffer, wire.writeVarint(buffer, at, sizeOfLogSegment(message.segments[i])), message.segments[i]); }
  if (message.synced !== 0) { buffer[at++] = 32; at = wire.writeVarint(buffer, at, message.synced); }
  for (let i = 0; i < message.reports.length; i++) { buffer[at++] = 42; at = writeReplicaSummary(buffer, wire.writeVarint(buffer, at, sizeOfReplicaSummary(message.reports[i])), message.reports[i]); }
  if (message.hasReported) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, 1); }
  if (message.reportedUpTo !== '') { buffer[at++] = 58; at = wire.writeString(buffer, at, message.reportedUpTo); }
  if (message.reviewedUpTo !== '') { buffer[at++] = 66; at = wire.writeString(buffer, at, message.reviewedUpTo); }
  for (let i = 0; i < message.queries.length; i++) { buffer[at++] = 74; at = wire.writeString(buffer, at, message.queries[i]); }
  for (let i = 0; i < message.answers.length; i++) { buffer[at++] = 82; at = writeReplicaSummary(buffer, wire.writeVarint(buffer, at, sizeOfReplicaSummary(message.answers[i])), message.answers[i]); }
  for (let i = 0; i < message.digests.length; i++) { buffer[at++] = 90; at = writeReportDigest(buffer, wire.writeVarint(buffer, at, sizeOfReportDigest(message.digests[i])), message.digests[i]); }
  for (let i = 0; i < message.wanted.length; i++) { buffer[at++] = 98; at = wire.writeString(buffer, at, message.wanted[i]); }
  return at;
}

function readDurableBatch(reader: wire.ByteReader, stop: number, names: ChannelInterner): DurableBatch {
  let term = 0;
  let id = 0;
  let segments: readonly LogSegment[] = wire.NO_ELEMENTS;
  let synced = 0;
  let reports: readonly ReplicaSummary[] = wire.NO_ELEMENTS;
  let hasReported = false;
  let reportedUpTo = '';
  let reviewedUpTo = '';
  let queries: readonly string[] = wire.NO_ELEMENTS;
  let answers: readonly ReplicaSummary[] = wire.NO_ELEMENTS;
  let digests: readonly ReportDigest[] = wire.NO_ELEMENTS;
  let wanted: readonly string[] = wire.NO_ELEMENTS;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: term = reader.varint(); break;
      case 16: id = reader.varint(); break;
      case 26: segments = wire.added(segments, readLogSegment(reader, reader.span(), names)); break;
      case 32: synced = reader.varint(); break;
      case 42: reports = wire.added(reports, readReplicaSummary(reader, reader.span())); break;
      case 48: hasReported = reader.varint() !== 0; break;
      case 58: reportedUpTo = reader.text(); break;
      case 66: reviewedUpTo = reader.text(); break;
      case 74: queries = wire.added(queries, reader.text()); break;
      case 82: answers = wire.added(answers, readReplicaSummary(reader, reader.span())); break;
      case 90: digests = wire.added(digests, readReportDigest(reader, reader.span())); break;
      case 98: wanted = wire.added(wanted, reader.text()); break;
      default: reader.skip(tag);
    }
  }
  return { kind: 'durableBatch', term, id, segments, synced, reports, hasReported, reportedUpTo, reviewedUpTo, queries, answers, digests, wanted };
}

function sizeOfStoredEntry(message: StoredEntry): number {
  let size = 0;
  if (message.key !== '') size += 1 + wire.stringSize(message.key);
  if (message.binary) size += 1 + 1;
  if (message.data.length !== 0) size += 1 + wire.prefixedSize(message.data.length);
  if (message.ageMs !== 0) size += 1 + wire.varintLength(message.ageMs);
  if (message.by !== 0) size += 1 + wire.varintLength(message.by);
  if (message.seq !== 0) size += 1 + wire.varintLength(message.seq);
  if (message.headers !== '') size += 1 + wire.stringSize(message.headers);
  return size;
}

function writeStoredEntry(buffer: Buffer, start: number, message: StoredEntry): number {
  let at = start;
  if (message.key !== '') { buffer[at++] = 10; at = wire.writeString(buffer, at, message.key); }
  if (message.binary) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, 1); }
  if (message.data.length !== 0) { buffer[at++] = 26; at = wire.writeBytes(buffer, at, message.data); }
  if (message.ageMs !== 0) { buffer[at++] = 32; at = wire.writeVarint(buffer, at, message.ageMs); }
  if (message.by !== 0) { buffer[at++] = 40; at = wire.writeVarint(buffer, at, message.by); }
  if (message.seq !== 0) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, message.seq); }
  if (message.headers !== '') { buffer[at++] = 58; at = wire.writeString(buffer, at, message.headers); }
  return at;
}

function readStoredEntry(reader: wire.ByteReader, stop: number): StoredEntry {
  let key = '';
  let by = 0;
  let seq = 0;
  let binary = false;
  let data = wire.NO_BYTES;
  let ageMs = 0;
  let headers = '';
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 10: key = reader.text(); break;
      case 40: by = reader.varint(); break;
      case 48: seq = reader.varint(); break;
      case 16: binary = reader.varint() !== 0; break;
      case 26: data = reader.view(); break;
      case 32: ageMs = reader.varint(); break;
      case 58: headers = reader.text(); break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('StoredEntry exceeds its declared length');
  return { key, by, seq, binary, data, ageMs, headers };
}

function sizeOfEpoch(message: Epoch): number {
  let size = 0;
  if (message.epoch !== '') size += 1 + wire.stringSize(message.epoch);
  if (message.from !== 0) size += 1 + wire.varintLength(message.from);
  if (message.unverified) size += 1 + 1;
  return size;
}

function writeEpoch(buffer: Buffer, start: number, message: Epoch): number {
  let at = start;
  if (message.epoch !== '') { buffer[at++] = 10; at = wire.writeString(buffer, at, message.epoch); }
  if (message.from !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.from); }
  if (message.unverified) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, 1); }
  return at;
}

function readEpoch(reader: wire.ByteReader, stop: number): Epoch {
  let epoch = '';
  let from = 0;
  let unverified = false;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 10: epoch = reader.text(); break;
      case 16: from = reader.varint(); break;
      case 24: unverified = reader.varint() !== 0; break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('Epoch exceeds its declared length');
  return { epoch, from, unverified };
}

function sizeOfLogSegment(message: LogSegment): number {
  let size = 0;
  if (message.action !== 'append') size += 1 + wire.varintLength(ACTION_VALUES.indexOf(message.action));
  if (message.channel !== '') size += 1 + wire.stringSize(message.channel);
  if (message.from !== 0) size += 1 + wire.varintLength(message.from);
  for (let i = 0; i < message.entries.length; i++) size += 1 + wire.prefixedSize(sizeOfStoredEntry(message.entries[i]));
  if (message.firstOffset !== 0) size += 1 + wire.varintLength(message.firstOffset);
  for (let i = 0; i < message.epochHistory.length; i++) size += 1 + wire.prefixedSize(sizeOfEpoch(message.epochHistory[i]));
  if (message.size !== 0) size += 1 + wire.varintLength(message.size);
  if (message.ttlMs !== 0) size += 1 + wire.varintLength(message.ttlMs);
  if (message.idleMs !== 0) size += 1 + wire.varintLength(message.idleMs);
  if (message.to !== 0) size += 1 + wire.varintLength(message.to);
  if (message.committed !== 0) size += 1 + wire.varintLength(message.committed);
  if (message.expectedLast !== 0) size += 1 + wire.varintLength(message.expectedLast);
  if (message.lastAgeMs !== 0) size += 1 + wire.varintLength(message.lastAgeMs);
  for (let i = 0; i < message.publishers.length; i++) size += 1 + wire.prefixedSize(sizeOfPublisher(message.publishers[i]));
  if (message.revision !== 0) size += 1 + wire.varintLength(message.revision);
  for (let i = 0; i < message.attachments.length; i++) size += 2 + wire.prefixedSize(sizeOfAttachment(message.attachments[i]));
  if (message.requestId !== 0) size += 2 + wire.varintLength(message.requestId);
  if (message.key !== '') size += 2 + wire.stringSize(message.key);
  if (message.purgedBefore !== 0) size += 2 + wire.varintLength(message.purgedBefore);
  if (message.detachedRevision !== 0) size += 2 + wire.varintLength(message.detachedRevision);
  if (message.lastErasure !== 0) size += 2 + wire.varintLength(message.lastErasure);
  return size;
}

function writeLogSegment(buffer: Buffer, start: number, message: LogSegment): number {
  let at = start;
  if (message.action !== 'append') { buffer[at++] = 8; at = wire.writeVarint(buffer, at, ACTION_VALUES.indexOf(message.action)); }
  if (message.channel !== '') { buffer[at++] = 18; at = wire.writeString(buffer, at, message.channel); }
  if (message.from !== 0) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, message.from); }
  for (let i = 0; i < message.entries.length; i++) { buffer[at++] = 34; at = writeStoredEntry(buffer, wire.writeVarint(buffer, at, sizeOfStoredEntry(message.entries[i])), message.entries[i]); }
  if (message.firstOffset !== 0) { buffer[at++] = 40; at = wire.writeVarint(buffer, at, message.firstOffset); }
  for (let i = 0; i < message.epochHistory.length; i++) { buffer[at++] = 50; at = writeEpoch(buffer, wire.writeVarint(buffer, at, sizeOfEpoch(message.epochHistory[i])), message.epochHistory[i]); }
  if (message.size !== 0) { buffer[at++] = 56; at = wire.writeVarint(buffer, at, message.size); }
  if (message.ttlMs !== 0) { buffer[at++] = 64; at = wire.writeVarint(buffer, at, message.ttlMs); }
  if (message.idleMs !== 0) { buffer[at++] = 72; at = wire.writeVarint(buffer, at, message.idleMs); }
  if (message.to !== 0) { buffer[at++] = 80; at = wire.writeVarint(buffer, at, message.to); }
  if (message.committed !== 0) { buffer[at++] = 88; at = wire.writeVarint(buffer, at, message.committed); }
  if (message.expectedLast !== 0) { buffer[at++] = 96; at = wire.writeVarint(buffer, at, message.expectedLast); }
  if (message.lastAgeMs !== 0) { buffer[at++] = 104; at = wire.writeVarint(buffer, at, message.lastAgeMs); }
  for (let i = 0; i < message.publishers.length; i++) { buffer[at++] = 114; at = writePublisher(buffer, wire.writeVarint(buffer, at, sizeOfPublisher(message.publishers[i])), message.publishers[i]); }
  if (message.revision !== 0) { buffer[at++] = 120; at = wire.writeVarint(buffer, at, message.revision); }
  for (let i = 0; i < message.attachments.length; i++) { buffer[at++] = 130; buffer[at++] = 1; at = writeAttachment(buffer, wire.writeVarint(buffer, at, sizeOfAttachment(message.attachments[i])), message.attachments[i]); }
  if (message.requestId !== 0) { buffer[at++] = 136; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.requestId); }
  if (message.key !== '') { buffer[at++] = 146; buffer[at++] = 1; at = wire.writeString(buffer, at, message.key); }
  if (message.purgedBefore !== 0) { buffer[at++] = 152; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.purgedBefore); }
  if (message.detachedRevision !== 0) { buffer[at++] = 160; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.detachedRevision); }
  if (message.lastErasure !== 0) { buffer[at++] = 168; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.lastErasure); }
  return at;
}

function readLogSegment(reader: wire.ByteReader, stop: number, names: ChannelInterner): LogSegment {
  let action: LogSegment['action'] = ACTION_VALUES[0];
  let channel = '';
  let from = 0;
  let entries: readonly StoredEntry[] = wire.NO_ELEMENTS;
  let firstOffset = 0;
  let epochHistory: readonly Epoch[] = wire.NO_ELEMENTS;
  let size = 0;
  let ttlMs = 0;
  let idleMs = 0;
  let to = 0;
  let committed = 0;
  let expectedLast = 0;
  let lastAgeMs = 0;
  let publishers: readonly Publisher[] = wire.NO_ELEMENTS;
  let revision = 0;
  let attachments: readonly Attachment[] = wire.NO_ELEMENTS;
  let requestId = 0;
  let key = '';
  let purgedBefore = 0;
  let detachedRevision = 0;
  let lastErasure = 0;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: action = wire.enumValue(ACTION_VALUES, reader.varint(), 'durableBatch.segments.action'); break;
      case 18: channel = names.stored.next(reader); break;
      case 24: from = reader.varint(); break;
      case 34: entries = wire.added(entries, readStoredEntry(reader, reader.span())); break;
      case 40: firstOffset = reader.varint(); break;
      case 50: epochHistory = wire.added(epochHistory, readEpoch(reader, reader.span())); break;
      case 56: size = reader.varint(); break;
      case 64: ttlMs = reader.varint(); break;
      case 72: idleMs = reader.varint(); break;
      case 80: to = reader.varint(); break;
      case 88: committed = reader.varint(); break;
      case 96: expectedLast = reader.varint(); break;
      case 104: lastAgeMs = reader.varint(); break;
      case 114: publishers = wire.added(publishers, readPublisher(reader, reader.span())); break;
      case 120: revision = reader.varint(); break;
      case 130: attachments = wire.added(attachments, readAttachment(reader, reader.span())); break;
      case 136: requestId = reader.varint(); break;
      case 146: key = reader.text(); break;
      case 152: purgedBefore = reader.varint(); break;
      case 160: detachedRevision = reader.varint(); break;
      case 168: lastErasure = reader.varint(); break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('LogSegment exceeds its declared length');
  return { action, channel, from, entries, firstOffset, epochHistory, size, ttlMs, idleMs, to, committed, expectedLast, lastAgeMs, publishers, revision, attachments, requestId, key, purgedBefore, detachedRevision, lastErasure };
}

function sizeOfReplicaSummary(message: ReplicaSummary): number {
  let size = 0;
  if (message.channel !== '') size += 1 + wire.stringSize(message.channel);
  if (message.term !== 0) size += 1 + wire.varintLength(message.term);
  for (let i = 0; i < message.epochHistory.length; i++) size += 1 + wire.prefixedSize(sizeOfEpoch(message.epochHistory[i]));
  if (message.firstOffset !== 0) size += 1 + wire.varintLength(message.firstOffset);
  if (message.lastOffset !== 0) size += 1 + wire.varintLength(message.lastOffset);
  if (message.size !== 0) size += 1 + wire.varintLength(message.size);
  if (message.ttlMs !== 0) size += 1 + wire.varintLength(message.ttlMs);
  if (message.idleMs !== 0) size += 1 + wire.varintLength(message.idleMs);
  if (message.bytes !== 0) size += 1 + wire.varintLength(message.bytes);
  if (message.undelivered !== 0) size += 1 + wire.varintLength(message.undelivered);
  if (message.writtenTerm !== 0) size += 1 + wire.varintLength(message.writtenTerm);
  if (message.committed !== 0) size += 1 + wire.varintLength(message.committed);
  if (message.revision !== 0) size += 1 + wire.varintLength(message.revision);
  for (let i = 0; i < message.holes.length; i++) size += 1 + wire.prefixedSize(sizeOfOffsetRange(message.holes[i]));
  for (let i = 0; i < message.publishers.length; i++) size += 1 + wire.prefixedSize(sizeOfPublisher(message.publishers[i]));
  if (message.lastAgeMs !== 0) size += 2 + wire.varintLength(message.lastAgeMs);
  if (message.purgedBefore !== 0) size += 2 + wire.varintLength(message.purgedBefore);
  if (message.detachedRevision !== 0) size += 2 + wire.varintLength(message.detachedRevision);
  if (message.lastErasure !== 0) size += 2 + wire.varintLength(message.lastErasure);
  return size;
}

function writeReplicaSummary(buffer: Buffer, start: number, message: ReplicaSummary): number {
  let at = start;
  if (message.channel !== '') { buffer[at++] = 10; at = wire.writeString(buffer, at, message.channel); }
  if (message.term !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.term); }
  for (let i = 0; i < message.epochHistory.length; i++) { buffer[at++] = 26; at = writeEpoch(buffer, wire.writeVarint(buffer, at, sizeOfEpoch(message.epochHistory[i])), message.epochHistory[i]); }
  if (message.firstOffset !== 0) { buffer[at++] = 32; at = wire.writeVarint(buffer, at, message.firstOffset); }
  if (message.lastOffset !== 0) { buffer[at++] = 40; at = wire.writeVarint(buffer, at, message.lastOffset); }
  if (message.size !== 0) { buffer[at++] = 48; at = wire.writeVarint(buffer, at, message.size); }
  if (message.ttlMs !== 0) { buffer[at++] = 56; at = wire.writeVarint(buffer, at, message.ttlMs); }
  if (message.idleMs !== 0) { buffer[at++] = 64; at = wire.writeVarint(buffer, at, message.idleMs); }
  if (message.bytes !== 0) { buffer[at++] = 72; at = wire.writeVarint(buffer, at, message.bytes); }
  if (message.undelivered !== 0) { buffer[at++] = 80; at = wire.writeVarint(buffer, at, message.undelivered); }
  if (message.writtenTerm !== 0) { buffer[at++] = 88; at = wire.writeVarint(buffer, at, message.writtenTerm); }
  if (message.committed !== 0) { buffer[at++] = 96; at = wire.writeVarint(buffer, at, message.committed); }
  if (message.revision !== 0) { buffer[at++] = 104; at = wire.writeVarint(buffer, at, message.revision); }
  for (let i = 0; i < message.holes.length; i++) { buffer[at++] = 114; at = writeOffsetRange(buffer, wire.writeVarint(buffer, at, sizeOfOffsetRange(message.holes[i])), message.holes[i]); }
  for (let i = 0; i < message.publishers.length; i++) { buffer[at++] = 122; at = writePublisher(buffer, wire.writeVarint(buffer, at, sizeOfPublisher(message.publishers[i])), message.publishers[i]); }
  if (message.lastAgeMs !== 0) { buffer[at++] = 128; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.lastAgeMs); }
  if (message.purgedBefore !== 0) { buffer[at++] = 152; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.purgedBefore); }
  if (message.detachedRevision !== 0) { buffer[at++] = 160; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.detachedRevision); }
  if (message.lastErasure !== 0) { buffer[at++] = 168; buffer[at++] = 1; at = wire.writeVarint(buffer, at, message.lastErasure); }
  return at;
}

function readReplicaSummary(reader: wire.ByteReader, stop: number): ReplicaSummary {
  let channel = '';
  let term = 0;
  let epochHistory: readonly Epoch[] = wire.NO_ELEMENTS;
  let firstOffset = 0;
  let lastOffset = 0;
  let size = 0;
  let ttlMs = 0;
  let idleMs = 0;
  let bytes = 0;
  let undelivered = 0;
  let writtenTerm = 0;
  let committed = 0;
  let revision = 0;
  let holes: readonly OffsetRange[] = wire.NO_ELEMENTS;
  let publishers: readonly Publisher[] = wire.NO_ELEMENTS;
  let lastAgeMs = 0;
  let purgedBefore = 0;
  let detachedRevision = 0;
  let lastErasure = 0;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 10: channel = reader.text(); break;
      case 16: term = reader.varint(); break;
      case 26: epochHistory = wire.added(epochHistory, readEpoch(reader, reader.span())); break;
      case 32: firstOffset = reader.varint(); break;
      case 40: lastOffset = reader.varint(); break;
      case 48: size = reader.varint(); break;
      case 56: ttlMs = reader.varint(); break;
      case 64: idleMs = reader.varint(); break;
      case 72: bytes = reader.varint(); break;
      case 80: undelivered = reader.varint(); break;
      case 88: writtenTerm = reader.varint(); break;
      case 96: committed = reader.varint(); break;
      case 104: revision = reader.varint(); break;
      case 114: holes = wire.added(holes, readOffsetRange(reader, reader.span())); break;
      case 122: publishers = wire.added(publishers, readPublisher(reader, reader.span())); break;
      case 128: lastAgeMs = reader.varint(); break;
      case 152: purgedBefore = reader.varint(); break;
      case 160: detachedRevision = reader.varint(); break;
      case 168: lastErasure = reader.varint(); break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('ReplicaSummary exceeds its declared length');
  return { channel, term, epochHistory, firstOffset, lastOffset, size, ttlMs, idleMs, bytes, undelivered, writtenTerm, committed, revision, holes, publishers, lastAgeMs, purgedBefore, detachedRevision, lastErasure };
}

function sizeOfReportDigest(message: ReportDigest): number {
  let size = 0;
  if (message.upTo !== '') size += 1 + wire.stringSize(message.upTo);
  if (message.hash !== 0) size += 1 + wire.varintLength(message.hash);
  return size;
}

function writeReportDigest(buffer: Buffer, start: number, message: ReportDigest): number {
  let at = start;
  if (message.upTo !== '') { buffer[at++] = 10; at = wire.writeString(buffer, at, message.upTo); }
  if (message.hash !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.hash); }
  return at;
}

function readReportDigest(reader: wire.ByteReader, stop: number): ReportDigest {
  let upTo = '';
  let hash = 0;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 10: upTo = reader.text(); break;
      case 16: hash = reader.varint(); break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('ReportDigest exceeds its declared length');
  return { upTo, hash };
}

function sizeOfPublisher(message: Publisher): number {
  let size = 0;
  if (message.by !== 0) size += 1 + wire.varintLength(message.by);
  if (message.seq !== 0) size += 1 + wire.varintLength(message.seq);
  if (message.offset !== 0) size += 1 + wire.varintLength(message.offset);
  return size;
}

function writePublisher(buffer: Buffer, start: number, message: Publisher): number {
  let at = start;
  if (message.by !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.by); }
  if (message.seq !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.seq); }
  if (message.offset !== 0) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, message.offset); }
  return at;
}

function readPublisher(reader: wire.ByteReader, stop: number): Publisher {
  let by = 0;
  let seq = 0;
  let offset = 0;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: by = reader.varint(); break;
      case 16: seq = reader.varint(); break;
      case 24: offset = reader.varint(); break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('Publisher exceeds its declared length');
  return { by, seq, offset };
}

function sizeOfAttachment(message: Attachment): number {
  let size = 0;
  if (message.name !== '') size += 1 + wire.stringSize(message.name);
  if (message.value.length !== 0) size += 1 + wire.prefixedSize(message.value.length);
  if (message.isRemoved) size += 1 + 1;
  return size;
}

function writeAttachment(buffer: Buffer, start: number, message: Attachment): number {
  let at = start;
  if (message.name !== '') { buffer[at++] = 10; at = wire.writeString(buffer, at, message.name); }
  if (message.value.length !== 0) { buffer[at++] = 18; at = wire.writeBytes(buffer, at, message.value); }
  if (message.isRemoved) { buffer[at++] = 24; at = wire.writeVarint(buffer, at, 1); }
  return at;
}

function readAttachment(reader: wire.ByteReader, stop: number): Attachment {
  let name = '';
  let value = wire.NO_BYTES;
  let isRemoved = false;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 10: name = reader.text(); break;
      case 18: value = reader.view().slice(); break;
      case 24: isRemoved = reader.varint() !== 0; break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('Attachment exceeds its declared length');
  return { name, value, isRemoved };
}

function sizeOfOffsetRange(message: OffsetRange): number {
  let size = 0;
  if (message.from !== 0) size += 1 + wire.varintLength(message.from);
  if (message.to !== 0) size += 1 + wire.varintLength(message.to);
  return size;
}

function writeOffsetRange(buffer: Buffer, start: number, message: OffsetRange): number {
  let at = start;
  if (message.from !== 0) { buffer[at++] = 8; at = wire.writeVarint(buffer, at, message.from); }
  if (message.to !== 0) { buffer[at++] = 16; at = wire.writeVarint(buffer, at, message.to); }
  return at;
}

function readOffsetRange(reader: wire.ByteReader, stop: number): OffsetRange {
  let from = 0;
  let to = 0;
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
      case 8: from = reader.varint(); break;
      case 16: to = reader.varint(); break;
      default: reader.skip(tag);
    }
  }
  if (reader.at !== stop) throw new wire.MalformedBatch('OffsetRange exceeds its declared length');
  return { from, to };
}
