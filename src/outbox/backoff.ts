/** The delay between attempts, for rows, nodes and the database. */

const FIRST_MS = 100;
const MAX_MS = 5000;

export const backoffMs = (failures: number): number => Math.min(MAX_MS, FIRST_MS * 2 ** (failures - 1));
