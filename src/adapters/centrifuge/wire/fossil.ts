/**
 * Creates deltas in the Fossil format (https://fossil-scm.org/home/doc/tip/www/delta_format.wiki) in linear time. The
 * fossil-delta package compares up to 250 candidates for each match, which takes seconds on repetitive payloads. This
 * encoder tries two: the position that continues the previous copy, and the first block of the source with the same hash.
 */

/** The size of an indexed block, which is also the length of the shortest copy. */
const BLOCK = 16;
const DIGITS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz~';
const MULTIPLIER = 0x01000193;
/** The factor of a block's first byte in its hash, after one more byte has been added. */
const OLDEST_FACTOR = Array<number>(BLOCK)
  .fill(MULTIPLIER)
  .reduce((product, factor) => Math.imul(product, factor));
/** Room for the header and the checksum. A copy and the literal before it need at most 15 bytes of commands. */
const FRAMING_BYTES = 32;

/** Both arguments must be smaller than 16 MiB. */
export function createDelta(source: Uint8Array, target: Uint8Array): Uint8Array {
  const index = new BlockIndex(source);
  const delta = Buffer.allocUnsafe(target.length + FRAMING_BYTES);
  let length = 0;
  const command = (value: number, operator: string): void => {
    for (let shift = value === 0 ? 0 : 6 * Math.floor((31 - Math.clz32(value)) / 6); shift >= 0; shift -= 6)
      delta[length++] = DIGITS.charCodeAt((value >>> shift) & 63);
    delta[length++] = operator.charCodeAt(0);
  };
  /** The number of target bytes that the delta describes so far. */
  let covered = 0;
  const literal = (end: number): void => {
    if (end === covered) return;
    command(end - covered, ':');
    delta.set(target.subarray(covered, end), length);
    length += end - covered;
  };
  command(target.length, '\n');
  let shift = 0;
  for (let at = 0, hash = 0; at + BLOCK <= target.length;) {
    hash = at === covered ? hashOf(target, at) : roll(hash, target[at - 1], target[at + BLOCK - 1]);
    let from = at + shift;
    let count = commonLength(source, from, target, at);
    if (count < BLOCK) {
      from = index.find(hash);
      count = commonLength(source, from, target, at);
    }
    if (count < BLOCK) {
      at++;
      continue;
    }
    for (; at > covered && from > 0 && source[from - 1] === target[at - 1]; at--, from--) count++;
    literal(at);
    command(count, '@');
    command(from, ',');
    shift = from - at;
    at += count;
    covered = at;
  }
  literal(target.length);
  command(checksum(target), ';');
  return delta.subarray(0, length);
}

class BlockIndex {
  private readonly offsets: Int32Array;
  private readonly unusedBits: number;

  constructor(source: Uint8Array) {
    const blocks = Math.floor(source.length / BLOCK);
    this.unusedBits = Math.clz32(blocks + 1) - 1;
    this.offsets = new Int32Array(2 ** (32 - this.unusedBits));
    for (let at = (blocks - 1) * BLOCK; at >= 0; at -= BLOCK) this.offsets[this.slotOf(hashOf(source, at))] = at;
  }

  /** Returns the offset of a block that may have this hash. The caller must compare the bytes. */
  find(hash: number): number {
    return this.offsets[this.slotOf(hash)];
  }

  private slotOf(hash: number): number {
    return Math.imul(hash, 0x9e3779b1) >>> this.unusedBits;
  }
}

function hashOf(bytes: Uint8Array, at: number): number {
  let hash = 0;
  for (let i = at; i < at + BLOCK; i++) hash = roll(hash, 0, bytes[i]);
  return hash;
}

function roll(hash: number, removed: number, added: number): number {
  return (Math.imul(hash, MULTIPLIER) + added - Math.imul(removed, OLDEST_FACTOR)) | 0;
}

function commonLength(source: Uint8Array, from: number, target: Uint8Array, at: number): number {
  const max = Math.min(source.length - from, target.length - at);
  let count = 0;
  while (count < max && source[from + count] === target[at + count]) count++;
  return count;
}

/** The sum of the big-endian 32-bit words, with the last word padded with zeros. */
function checksum(bytes: Uint8Array): number {
  let sum = 0;
  for (let i = 0; i < bytes.length; i++) sum = (sum + (bytes[i] << (24 - 8 * (i & 3)))) | 0;
  return sum >>> 0;
}
