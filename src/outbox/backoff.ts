/** The delay between attempts, for rows, nodes and the database. */
import { exponentialBackoff } from '../core/util/backoff.js';

const FIRST_MS = 100;
export const MAX_BACKOFF_MS = 5000;

export const backoffMs = (failures: number): number => exponentialBackoff(failures, FIRST_MS, MAX_BACKOFF_MS);
