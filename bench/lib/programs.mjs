/** Finds the other systems' programs and reads their versions. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

export const NATS_SERVER = process.env.BENCH_NATS ?? 'nats-server';
export const CENTRIFUGO_SERVER = process.env.BENCH_CENTRIFUGO ?? 'centrifugo';
export const NGINX = process.env.BENCH_NGINX ?? 'nginx';
export const REDIS_SERVER = process.env.BENCH_REDIS ?? 'redis-server';

/** Returns `name` and the version that the command prints, or null if the command is not installed. */
export function programVersion(name, command, argument) {
  const { stdout, stderr, status } = spawnSync(command, [argument], { encoding: 'utf8' });
  return status === 0 ? `${name} ${/\d+\.\d+\.\d+/.exec(stdout || stderr)?.[0] ?? '(unknown version)'}` : null;
}

/** Returns the version of an installed npm package. */
export const packageVersion = (name) =>
  JSON.parse(readFileSync(new URL(`../../node_modules/${name}/package.json`, import.meta.url), 'utf8')).version;
