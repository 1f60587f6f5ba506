/** `lumesh storage patch-leveldb`: gives this installation the LevelDB of the Docker image. */
import { spawnSync } from 'node:child_process';
import { packagePath } from '../../runtime/package-path.js';
import { CommandError, EXIT } from '../exit.js';

export function patchLevelDb(): void {
  const { status } = spawnSync(process.execPath, [packagePath('bin/patch-leveldb.js')], { stdio: 'inherit' });
  if (status !== 0) throw new CommandError(EXIT.refused, 'the installed LevelDB was not changed');
}
