/**
 * Runs every event behind every proxy, and prints the table of pauses in docs/reference/failover.md. Arguments replace that selection; see
 * matrix.check.ts.
 */
import t from 'tap';
import { PROXIES } from '../manual.js';
import { runMatrix, withoutMatrixTools } from './isolate.js';

const all = Object.keys(PROXIES);
const matrix = [`kill:${all}`, `lost:${all}`, `cut-off:${all}`, 'streams', `restart:${all}`];
const steps = process.argv.length > 2 ? process.argv.slice(2) : matrix;

// A release relies on the soak's exit code, so a missing tool is a failure.
const problem = withoutMatrixTools();
if (problem) t.fail(problem);
else runMatrix(t, 'Failover: every client keeps the guarantees behind every proxy', steps, { PRINT_PAUSES: '1' });
