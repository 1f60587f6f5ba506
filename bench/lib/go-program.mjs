/**
 * Builds pinned versions of Go programs with `go install` and caches them. Falls back to PATH if the build is not
 * possible.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

const CACHE = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'lumesh-bench');

const has = (command, ...args) => spawnSync(command, args).status === 0;

/** Returns the command that runs the program, or null if it is unavailable. */
export function goProgram(name, module, version) {
  const folder = join(CACHE, `${name}-${version}`);
  const path = join(folder, name);
  if (existsSync(path)) return path;
  if (has('go', 'version')) {
    console.error(`building ${name} ${version}, once`);
    const env = { ...process.env, GOBIN: folder, CGO_ENABLED: '0' };
    const built = spawnSync('go', ['install', `${module}@${version}`], { env, stdio: 'inherit' });
    if (built.status === 0) return path;
  }
  return has(name, '--version') ? name : null;
}
