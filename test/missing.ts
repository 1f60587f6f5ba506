/** Lets a test skip if an external program is not installed. */
import { spawnSync } from 'node:child_process';

/** Returns a skip reason if the command fails, and false if it succeeds. */
export function missing(command: string, ...args: string[]): string | false {
  return spawnSync(command, args).status === 0 ? false : `${command} ${args.join(' ')} failed or is not installed`;
}
