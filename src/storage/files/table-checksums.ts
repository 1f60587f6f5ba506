/**
 * Verifies the block checksums of a LevelDB table file. classic-level has no option for that, and LevelDB can crash the
 * process when it parses a damaged block, so the store verifies the tables itself.
 */
import { StoreDamage } from './errors.js';
import { type BlockHandle, entriesOf, readBlock, readerOf, readFooter, readHandle } from './table-format.js';

export const damagedTable = (name: string): StoreDamage => new StoreDamage(`the table ${name} has a bad checksum`);

/** Throws StoreDamage if the table is damaged. */
export function checkTable(name: string, table: Buffer): void {
  const footer = readFooter(table);
  if (footer === null || !isIntactIndex(table, footer.filters) || !isIntactIndex(table, footer.records))
    throw damagedTable(name);
}

/** Checks an index block and the blocks that it locates. */
function isIntactIndex(table: Buffer, handle: BlockHandle): boolean {
  const index = readBlock(table, handle);
  if (index === null) return false;
  return [...entriesOf(index)].every(([, value]) => readBlock(table, readHandle(readerOf(value))) !== null);
}
