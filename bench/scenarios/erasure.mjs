/** The disk writes with which a node erases one purged inbox, in a store of 1 GB and in one of 10 GB. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { sleep } from '../lib/fanout.mjs';
import { lower } from '../lib/measure.mjs';
import { waitFor } from '../lib/wait.mjs';
import { LUMESH } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const MESSAGES = 100;
const CHANNELS_PER_GB = 75_000;
const PURGES = 5;
const TIMEOUT_MS = 20 * 60_000;
const settings = { 'storage.eraseSeconds': 1, 'storage.eraseExpiredSeconds': 86_400 };

async function call({ apis }, method, params) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  const response = await fetch(`http://127.0.0.1:${apis[0]}/v2/${method}`, request);
  if (!response.ok) throw new Error(`${method} failed: ${await response.text()}`);
}

/** Resolves with the bytes that the server has written, once it has written almost nothing for three seconds. */
async function untilQuiet(server) {
  for (;;) {
    const before = server.writtenBytes();
    await sleep(3000);
    if (server.writtenBytes() - before < 100_000) return server.writtenBytes();
  }
}

/** Resolves with the mean bytes per purge, and the size of the store. */
async function measure(start, gigabytes) {
  const system = await start();
  const [directory] = system.directories;
  const database = join(directory, 'db');
  try {
    const channels = scaled(gigabytes * CHANNELS_PER_GB);
    await system.fill(equalChannels(channels, MESSAGES));
    await system.startAll();
    const [{ diskBytes }] = await system.settled();
    // A node erases nothing until it has checked its tables.
    await waitFor('the scrub', () => !readdirSync(directory).includes('lumesh.unchecked'), 250, TIMEOUT_MS);
    const before = await untilQuiet(system.servers[0]);
    const oldFiles = new Set(readdirSync(database).filter((name) => name.endsWith('.ldb')));
    let after = before;
    for (let i = 0; i < PURGES; i++) {
      const channel = `orders.${Math.floor(((i + 0.5) * channels) / PURGES)}`;
      await call(system, 'publish', { channel, data: 'private text' });
      await call(system, 'history.purge', { channel });
      await sleep(1000);
      after = await untilQuiet(system.servers[0]);
    }
    await system.stop();
    for (const name of readdirSync(database))
      if (/^\d/.test(name) && !oldFiles.has(name) && readFileSync(join(database, name)).includes('private text'))
        throw new Error(`a purged message is still in ${name}`);
    return { written: (after - before) / PURGES, diskBytes };
  } finally {
    await system.stop();
    rmSync(directory, { recursive: true });
  }
}

export const erasure = {
  title: 'Erasing one inbox',
  description: `One node stores inboxes of ${MESSAGES} messages. ${PURGES} of them are purged, one at a time, and the node [erases](../docs/durability.md#erase-messages) each one before the next purge.`,
  caveat: 'The store is [filled offline](README.md#large-stores).',
  systems: [{ ...LUMESH, start: () => startStored({ nodes: 1, settings }) }],
  rounds: 1,
  metrics: {
    written: lower('MB written per purge, 1 GB store'),
    share: lower('The same, as a percentage of the store', { aim: { limit: 5 } }),
    growth: lower('Bytes written in a 10 GB store, as a multiple', { aim: { limit: 2 } }),
  },
  async run(start) {
    const [small, large] = [await measure(start, 1), await measure(start, 10)];
    return {
      written: small.written / 1e6,
      share: (100 * small.written) / small.diskBytes,
      growth: large.written / small.written,
    };
  },
};
