/**
 * Runs every event behind every proxy, and prints the table of pauses in docs/reference/failover.md. Arguments replace that selection; see
 * matrix.check.ts.
 */
import t from 'tap';
import { PROXIES } from '../manual.js';
import { runMatrix } from './isolate.js';

const all = Object.keys(PROXIES);
const matrix = [`kill:${all}`, `lost:${all}`, `cut-off:${all}`, 'streams', `restart:${all}`];
const steps = process.argv.length > 2 ? process.argv.slice(2) : matrix;

runMatrix(t, 'Failover: every client keeps the guarantees behind every proxy', steps, { PRINT_PAUSES: '1' });
