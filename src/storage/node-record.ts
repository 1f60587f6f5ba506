/** Encodes the node record as a message of proto/storage.proto, in the same way in formats 1 and 2. */
import protobuf from 'protobufjs';
import type { NodeRecord } from '../core/history/durable/store.js';
import { packagePath } from '../runtime/package-path.js';
import { ByteReader } from './bytes.js';
import type { Database } from './database.js';
import { NODE_KEY } from './keys.js';
import { newValue, type RecordBatch } from './record-batch.js';
import { footprintOf, getRecord } from './records.js';

export const STORAGE_PROTO = protobuf.loadSync(packagePath('proto/storage.proto'));
export const PLAIN: protobuf.IConversionOptions = { longs: Number, defaults: true, arrays: true };
const NODE = STORAGE_PROTO.lookupType('lumesh.storage.Node');

export const encodeNode = (node: NodeRecord): Uint8Array => NODE.encode(node).finish();

export const decodeNode = (message: Uint8Array): NodeRecord =>
  ({ kind: 'node', ...NODE.toObject(NODE.decode(message), PLAIN) }) as NodeRecord;

export function readNode(database: Database): NodeRecord | null {
  const value = getRecord(database, NODE_KEY);
  return value === undefined ? null : decodeNode(new ByteReader(value).bytes());
}

export function putNode(batch: RecordBatch, node: NodeRecord): void {
  const stored = getRecord(batch.database, NODE_KEY);
  batch.put(NODE_KEY, newValue().bytes(encodeNode(node)), stored === undefined ? null : footprintOf(stored));
}
