/** Encodes the node record as a message of proto/storage.proto, in the same way in formats 1 and 2. */
import protobuf from 'protobufjs';
import type { NodeRecord } from '../../core/history/durable/model/store.js';
import { packagePath } from '../../runtime/package-path.js';
import type { Database } from '../files/database.js';
import { ByteReader } from './bytes.js';
import { NODE_KEY } from './keys.js';
import { newValue, type RecordBatch } from './record-batch.js';
import { getRecord } from './records.js';

export const STORAGE_PROTO = protobuf.loadSync(packagePath('proto/storage.proto'));
export const PLAIN: protobuf.IConversionOptions = { longs: Number, defaults: true, arrays: true };
const NODE = STORAGE_PROTO.lookupType('lumesh.storage.Node');

/** Converts a decoded `Node` message. */
export function toNodeRecord(message: protobuf.Message): NodeRecord {
  const { changes, ...node } = NODE.toObject(message, PLAIN) as NodeRecord;
  return {
    ...node,
    ...(changes && { changes }),
    clock: node.clock && { ...node.clock, runningMs: node.clock.runningMs ?? null },
  };
}

export const decodeNode = (value: Buffer): NodeRecord => toNodeRecord(NODE.decode(new ByteReader(value).bytes()));

export function readNode(database: Database): NodeRecord | null {
  const value = getRecord(database, NODE_KEY);
  return value === undefined ? null : decodeNode(value);
}

export function putNode(batch: RecordBatch, node: NodeRecord): void {
  const encoded = NODE.encode(node).finish();
  batch.rewrite(NODE_KEY, () => newValue().bytes(encoded));
}
