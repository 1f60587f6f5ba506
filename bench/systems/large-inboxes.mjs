/** Starts nodes whose full inboxes exceed their memory limit, with the LevelDB of the image. */
import { execFileSync } from 'node:child_process';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { newRetryKey } from '../lib/durable-load.mjs';
import { limitMemory } from '../lib/memory-limit.mjs';
import { temporaryFolder } from '../lib/process.mjs';
import { equalChannels, scaled, startStored } from './stored.mjs';

export const CHANNELS = scaled(19_000);
export const SIZE = 100;
export const MESSAGE_BYTES = 500;
/** docs/sizing.md gives 650 bytes for each message with its key, and recommends at least 400 MB plus 5% of the store. */
const MEMORY_MIB = Math.max(512, Math.ceil((400e6 + 0.05 * CHANNELS * SIZE * 650) / 2 ** 20));

/** Replaces a database with a copy that is written in the cgroup, because cached pages count against their first user. */
function copyInCgroup(directory, { wrapper: [command, ...args] }) {
  const [database, original] = [join(directory, 'db'), join(temporaryFolder(), 'db')];
  renameSync(database, original);
  execFileSync(command, [...args, 'cp', '-r', original, database]);
  rmSync(original, { recursive: true });
}

/** Selects the image's LevelDB for this process and its children, unless the caller has selected a build. */
function selectPatchedLevelDb() {
  if (process.env.CLASSIC_LEVEL_PREBUILD) return;
  const folder = temporaryFolder();
  execFileSync(process.execPath, [fileURLToPath(new URL('../../bin/patch-leveldb.js', import.meta.url)), folder]);
  process.env.CLASSIC_LEVEL_PREBUILD = folder;
}

/** Resolves with a cluster whose `fill` leaves its nodes stopped. */
export async function startLargeInboxes(nodes) {
  selectPatchedLevelDb();
  const limits = Array.from({ length: nodes }, () => limitMemory(MEMORY_MIB));
  const system = await startStored({ nodes, size: SIZE, settings: (node) => ({ wrapper: limits[node].wrapper }) });
  return {
    ...system,
    channels: CHANNELS,
    async fill() {
      const options = { separateMessages: SIZE, messageBytes: MESSAGE_BYTES, newKey: newRetryKey, compacts: true };
      await system.fill(equalChannels(CHANNELS, SIZE), options);
      for (const [node, limit] of limits.entries()) copyInCgroup(system.directories[node], limit);
    },
    async stop() {
      await system.stop();
      for (const limit of limits) limit.remove();
    },
  };
}
