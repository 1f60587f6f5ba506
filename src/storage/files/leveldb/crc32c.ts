/** The checksum of LevelDB's tables and logs. Node.js offers only CRC-32, which has another polynomial. */

const MASK_DELTA = 0xa282ead8;

/** Four lookup tables for CRC-32C, so that each step processes four bytes. */
const CRC_TABLES = new Int32Array(1024);
for (let i = 0; i < CRC_TABLES.length; i++) {
  let crc = i < 256 ? i : CRC_TABLES[i - 256];
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  CRC_TABLES[i] = crc;
}

function crc32c(bytes: Buffer, start: number, end: number): number {
  let crc = -1;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    crc =
      CRC_TABLES[768 + ((crc ^ bytes[at]) & 0xff)] ^
      CRC_TABLES[512 + (((crc >>> 8) ^ bytes[at + 1]) & 0xff)] ^
      CRC_TABLES[256 + (((crc >>> 16) ^ bytes[at + 2]) & 0xff)] ^
      CRC_TABLES[(crc >>> 24) ^ bytes[at + 3]];
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ CRC_TABLES[(crc ^ bytes[at]) & 0xff];
  return ~crc;
}

/** Returns the CRC-32C of a part of a buffer in the masked form that LevelDB stores. */
export function maskedCrc32c(bytes: Buffer, start: number, end: number): number {
  const crc = crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
}
