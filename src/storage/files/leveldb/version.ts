/** One version of a record, as LevelDB stores it in a table or a write-ahead log. */
export interface StoredVersion {
  readonly key: Buffer;
  /** LevelDB numbers all writes in their order. */
  readonly sequence: number;
  /** Null if this version deletes the record. */
  readonly value: Buffer | null;
}

/** In a table or the manifest, a key is followed by a type of one byte and a sequence number of seven. That is its internal key. */
export const TAG_BYTES = 8;
export const PUT = 1;

export const userKeyOf = (internalKey: Buffer): Buffer => internalKey.subarray(0, -TAG_BYTES);
export const sequenceOf = (internalKey: Buffer): number =>
  internalKey.readUIntLE(internalKey.length - TAG_BYTES + 1, 6);

/** Decodes an entry of a table. */
export const storedVersionOf = (internalKey: Buffer, value: Buffer): StoredVersion => ({
  key: userKeyOf(internalKey),
  sequence: sequenceOf(internalKey),
  value: internalKey[internalKey.length - TAG_BYTES] === PUT ? value : null,
});
