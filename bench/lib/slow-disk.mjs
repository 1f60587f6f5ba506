/** Slows down the disk of one server process. It needs a C23 compiler, but no privileges. */
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { temporaryFolder } from './process.mjs';

const SOURCE = fileURLToPath(new URL('slow-sync.c', import.meta.url));

/** Start the server with the variables in `env`. Its syncs take `delayMs` longer between `slowDown` and `restore`. */
export function createSlowDisk(delayMs) {
  const folder = temporaryFolder();
  const [library, marker] = [join(folder, 'slow-sync.so'), join(folder, 'slow')];
  const { status, error, stderr } = spawnSync('cc', [
    '-std=c23',
    '-shared',
    '-fPIC',
    `-DDELAY_MS=${delayMs}`,
    '-o',
    library,
    SOURCE,
  ]);
  if (status !== 0) throw new Error(`cannot compile ${SOURCE} with cc: ${error?.message ?? stderr}`);
  return {
    env: { LD_PRELOAD: library, SLOW_SYNC_FILE: marker },
    slowDown: () => writeFileSync(marker, ''),
    restore: () => rmSync(marker),
  };
}
