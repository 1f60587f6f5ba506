/** A child process for manifest.test.ts, whose environment selects a build of LevelDB. It prints its result as JSON. */
import { mkdirSync, readdirSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { openDatabase } from '../../../src/storage/files/database.js';
import { exportChannels } from '../../../src/storage/offline/export/export-channels.js';
import { repairDirectory } from '../../../src/storage/offline/repair/repair-directory.js';
import { restore } from '../../../src/storage/offline/restore/restore.js';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { ageManifest, manifestOf } from '../../storage/manifests.js';
import { copySnapshot } from '../../storage/snapshot-copy.js';
import { type LogLine, open } from '../../storage/stores.js';

const [action, directory, argument] = process.argv.slice(2);
const quiet = () => undefined;

/** Backs up a running store whose manifest has this size, which it keeps. Then runs everything that reads a stopped store. */
async function useLargeManifest(): Promise<object> {
  const data = join(directory, 'data');
  const running = await open(data);
  ageManifest(join(data, 'db'), Number(argument));
  const session = running.snapshotSession();
  session.prepareDatabase();
  await copySnapshot(session, join(directory, 'backup'));
  await running.close();
  const counts = { exported: 0 } as Record<string, number>;
  const write = async (text: string) => {
    counts.exported += text.split('\n').length - 1;
  };
  const scratch = join(directory, 'scratch');
  mkdirSync(scratch);
  await exportChannels(data, { channels: ['*'], streams: [], scratch, write, onProblem: quiet, onNotice: quiet });
  await repairDirectory(data, join(directory, 'repaired'), {});
  await restore(data, join(directory, 'restored'), { machine: 'node-1', onProgress: quiet });
  for (const name of ['data', 'backup', 'repaired', 'restored'])
    counts[name] = (await verifyStore(join(directory, name))).summary.messages;
  const lines: LogLine[] = [];
  const store = await open(data, lines);
  counts.started = store.totals.entries;
  await store.close();
  const isLogged = lines.some(({ message }) => message.startsWith("reading LevelDB's manifest"));
  return { counts, isLogged, peakBytes: 1024 * process.resourceUsage().maxRSS };
}

/** Replaces the only table again and again. Its long key adds about 7 KB to the manifest each time. */
async function compactOften(): Promise<object> {
  const key = Buffer.alloc(1000, 'k');
  const database = await openDatabase(directory, { createIfMissing: true });
  const manifest = manifestOf(directory);
  if (argument === 'full') symlinkSync('/dev/full', `${manifest}.new`);
  if (argument === 'blocked') mkdirSync(`${manifest}.new`);
  let largest = 0;
  for (let round = 1; round <= 50; round++) {
    await database.put(key, Buffer.from(String(round)));
    await database.compact(key, key);
    largest = Math.max(largest, statSync(manifest).size);
  }
  await database.checkCompactions();
  await database.close();
  const manifests = readdirSync(directory).filter((name) => name.startsWith('MANIFEST')).length;
  const reopened = await openDatabase(directory);
  const value = String(reopened.getSync(key));
  await reopened.close();
  return { isLimited: largest < 50_000, manifests, value };
}

const actions: Record<string, () => Promise<unknown>> = { useLargeManifest, compactOften };
process.stdout.write(JSON.stringify(await actions[action]()));
