/** Runs the child processes of this folder with the patched LevelDB or with the one that npm installs. */
import { execFileSync, spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { NODE } from '../../support/program.js';

const FOLDER = 'node_modules/.cache/leveldb';
export const PATCHED = { CLASSIC_LEVEL_PREBUILD: resolve(FOLDER) };
export const PREBUILT = { PREBUILDS_ONLY: '1' };

export const childPath = (name: string): string => resolve(`build/test/external/storage/${name}.js`);

/** Returns a function that runs the child process with a build, and parses the JSON that it prints. */
export const childRunner =
  (name: string) =>
  (env: NodeJS.ProcessEnv, ...args: string[]) =>
    JSON.parse(execFileSync(NODE, [childPath(name), ...args], { env, encoding: 'utf8' }));

/** Skips a test if the patched build is missing, or was made with another version of the patch. */
export const skip =
  spawnSync(NODE, [childPath('check-patch-process')], { env: PATCHED }).status !== 0 &&
  `run \`node bin/patch-leveldb.js ${FOLDER}\``;
