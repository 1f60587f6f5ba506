/** Converts records to LevelDB keys and values. A value is a CRC-32 followed by a message of proto/storage.proto. */
import { crc32 } from 'node:zlib';
import protobuf from 'protobufjs';
import type { EntryRecord, StoreRecord } from '../core/history/durable/store.js';
import { packagePath } from '../runtime/package-path.js';
import { StoreDamage } from './errors.js';
import type { Totals } from './totals.js';

const root = protobuf.loadSync(packagePath('proto/storage.proto'));
const RECORD = root.lookupType('lumesh.storage.Record');
const TOTALS = root.lookupType('lumesh.storage.Totals');

/** The key of the totals. It sorts after the keys of all records. */
export const TOTALS_KEY = 'totals';

const KEY_DIGITS = 14;
const CRC_BYTES = 4;
/** The approximate size of a key and LevelDB's framing. */
export const KEY_BYTES = 32;

/** Returns the key of a record. Keys have a fixed length, so that they sort in the order of IDs. */
export const keyOf = (id: number): string => id.toString(16).padStart(KEY_DIGITS, '0');
export const idOf = (key: string): number => Number.parseInt(key, 16);

const checksumOf = (key: string, message: Uint8Array): number => crc32(message, crc32(key));

function encode(key: string, type: protobuf.Type, message: object): Buffer {
  const value = type.encode(message, protobuf.Writer.create().fixed32(0)).finish() as Buffer;
  value.writeUInt32LE(checksumOf(key, value.subarray(CRC_BYTES)));
  return value;
}

export const encodeRecord = (key: string, record: StoreRecord): Buffer =>
  encode(key, RECORD, record.kind === 'entry' ? { entry: record } : { [record.kind]: record });

export const encodeTotals = (totals: Totals): Buffer => encode(TOTALS_KEY, TOTALS, totals);

/** Returns the message in a value. Throws StoreDamage if the key or the value was altered. */
export function verifiedMessage(key: string, value: Buffer): Buffer {
  const message = value.subarray(CRC_BYTES);
  if (value.length < CRC_BYTES || value.readUInt32LE() !== checksumOf(key, message))
    throw new StoreDamage(`record ${JSON.stringify(key)} has a bad checksum`);
  return message;
}

const PLAIN: protobuf.IConversionOptions = { longs: Number, defaults: true, arrays: true };

export const decodeTotals = (message: Uint8Array): Totals => TOTALS.toObject(TOTALS.decode(message), PLAIN) as Totals;

/** Decodes a verified message. An entry's payload is a view of it, because copying would slow the startup. */
export function decodeRecord(message: Uint8Array): StoreRecord {
  const decoded = RECORD.decode(message) as protobuf.Message & { entry: EntryMessage | null };
  if (decoded.entry !== null) return toEntry(decoded.entry);
  const { node, stream } = RECORD.toObject(decoded, PLAIN);
  return node ? { kind: 'node', ...node } : { kind: 'stream', ...stream };
}

const NO_DATA = new Uint8Array(0);

type Integer = number | protobuf.Long;
type EntryMessage = Omit<EntryRecord, 'offset' | 'by' | 'seq'> & Record<'offset' | 'by' | 'seq', Integer>;

const toNumber = (value: Integer): number =>
  typeof value === 'number' ? value : (value.high >>> 0) * 2 ** 32 + (value.low >>> 0);

/** Converts an entry directly, which is several times faster than `toObject`. */
function toEntry({ channel, offset, key, by, seq, binary, data, headers, time }: EntryMessage): EntryRecord {
  return {
    kind: 'entry',
    channel,
    offset: toNumber(offset),
    key,
    by: toNumber(by),
    seq: toNumber(seq),
    binary,
    data: data.length === 0 ? NO_DATA : new Uint8Array(data.buffer, data.byteOffset, data.length),
    headers,
    time,
  };
}
