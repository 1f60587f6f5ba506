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
// PM2 collects the log in this way.
process.stdout.write = (line) => process.send({ warning: JSON.parse(line).msg });
const settings = { ...SETTINGS, logging: { level: 'warn', format: 'json' }, ...JSON.parse(process.env.SETTINGS) };
await createNode(settings, { signal: startup.signal }).then(
  ({ addresses }) => process.send({ addresses }),
  ({ message }) => process.send({ error: message }),
);
