/** Runs the long tests with real processes, one after another: `npm run soak [-- NAME…]`. The default is all of them. */
import { spawnSync } from 'node:child_process';

const SOAKS = {
  history: 'slow/processes/recovery.soak.js',
  durable: 'slow/processes/durable.test.js',
  failover: 'external/net/failover/failover.soak.js',
  zones: 'slow/processes/zones.soak.js',
};

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SOAKS);
const unknown = names.find((name) => !Object.hasOwn(SOAKS, name));
if (unknown !== undefined) {
  console.error(`unknown soak test ${unknown}; expected one of: ${Object.keys(SOAKS).join(', ')}`);
  process.exit(2);
}
const DURABLE_SIZES = { KILL_ROUNDS: '50', BACKUP_ROUNDS: '3', BACKUP_MESSAGES: '60000' };
const options = { stdio: 'inherit', env: { ...DURABLE_SIZES, ...process.env, TAP_TIMEOUT: '0' } };
const failed = names.filter((name) => spawnSync(process.execPath, [`build/test/${SOAKS[name]}`], options).status !== 0);
if (failed.length > 0) {
  console.error(`failed: ${failed.join(', ')}`);
  process.exitCode = 1;
}
