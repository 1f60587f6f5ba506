/** Starts a node in a worker of node:cluster, and sends its warnings and the result to the primary process. */
import { LIBRARY, SETTINGS } from './scenario.mjs';

const { createNode } = await import(LIBRARY);
const startup = new AbortController();
process.on('message', (command) => {
  if (command === 'abort') startup.abort(new Error('aborted'));
  if (command === 'skip an hour') {
    const now = performance.now.bind(performance);
    performance.now = () => now() + 3_600_000;
  }
});
const warn = (warning) => process.send({ warning });
// PM2's cluster mode collects the log in this way.
process.stdout.write = (line) => warn(JSON.parse(line).msg);
const log = process.env.exec_mode === 'cluster_mode' ? undefined : { debug() {}, info() {}, warn, error: warn };
const settings = { ...SETTINGS, logging: { level: 'warn', format: 'json' }, ...JSON.parse(process.env.SETTINGS) };
await createNode(settings, { signal: startup.signal, log }).then(
  ({ addresses }) => process.send({ addresses }),
  ({ message }) => process.send({ error: message }),
);
