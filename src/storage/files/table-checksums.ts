/**
 * Verifies the block checksums of a LevelDB table file. classic-level has no option for that, and LevelDB can crash the
 * process when it parses a damaged block, so the store verifies the tables itself.
 */
import { StoreDamage } from './errors.js';
import {
  type BlockHandle,
  endsWithFooter,
  entriesOf,
  isIntactBlock,
  readFooter,
  readHandle,
} from './leveldb/blocks.js';
import { Cursor } from './leveldb/cursor.js';

export const damagedTable = (name: string): StoreDamage => new StoreDamage(`the table ${name} has a bad checksum`);

/** Throws StoreDamage if the table is damaged. */
export function checkTable(name: string, table: Buffer): void {
  if (!endsWithFooter(table) || !Object.values(readFooter(table)).every((index) => hasIntactBlocks(table, index)))
    throw damagedTable(name);
}

/** Checks an index block and the blocks that it locates. */
const hasIntactBlocks = (table: Buffer, index: BlockHandle): boolean =>
  isIntactBlock(table, index) &&
  [...entriesOf(table, index)].every(([, handle]) => isIntactBlock(table, readHandle(new Cursor(handle))));
