/** A child process for builds.ts. It exits with code 0 if the selected build has the current version of the patch. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ClassicLevel } from 'classic-level';

const { PATCH_VERSION } = await import(pathToFileURL(resolve('bin/leveldb-changes.js')).href);
const database = new ClassicLevel(mkdtempSync(join(tmpdir(), 'lumesh-patch-')));
await database.open();
process.exitCode = database.getProperty('leveldb.lumesh-patch') === PATCH_VERSION ? 0 : 1;
await database.close();
rmSync(database.location, { recursive: true });
