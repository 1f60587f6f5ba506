/** Finds the parts of an application that work on this machine, but that its containers cannot read. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { containersKeepFileOwners } from '../../runtime/platform.js';
import type { ConfiguredFile } from './configured-files.js';

const CONTAINER_USER_ID = 1000;

export function deploymentWarnings(application: string, files: readonly ConfiguredFile[]): string[] {
  return [
    ...files.flatMap((file) => unavailableFile(application, file)),
    ...externalDependencies(application),
    ...unreadableFiles(join(application, 'lua')),
    ...files.flatMap(({ secret }) => (secret ? unreadableFiles(join(application, 'deploy/secrets', secret)) : [])),
  ];
}

function unavailableFile(application: string, { setting, path, secret }: ConfiguredFile): string[] {
  if (secret === undefined)
    return path.startsWith('lua/')
      ? []
      : [`${setting} names a file that is not in lua/ or directly in secrets/; move it, or mount it in compose.yaml`];
  const source = join(application, 'deploy/secrets', secret);
  return existsSync(source) ? [] : [`${setting} needs ${source}, which cannot be generated; create it with mode 644`];
}

/** Docker builds the backend's image only from the application's directory. */
function externalDependencies(application: string): string[] {
  const file = join(application, 'package.json');
  if (!existsSync(file)) return [];
  let manifest: unknown;
  try {
    manifest = JSON.parse(readFileSync(file, 'utf8').trim());
  } catch (error) {
    return [`${file} cannot be read: ${(error as Error).message}`];
  }
  return Object.entries(Object(manifest).dependencies ?? {}).flatMap(([name, source]) => {
    if (name === 'lumesh' || !String(source).startsWith('file:')) return [];
    const path = relative(application, resolve(application, String(source).slice('file:'.length)));
    if (!path.startsWith('..') && !isAbsolute(path)) return [];
    return [
      `the dependency ${name} is outside the application, so Docker cannot install it; run npm pack on it in the application's directory, and install that tarball`,
    ];
  });
}

function unreadableFiles(path: string): string[] {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!containersKeepFileOwners || stats === undefined) return [];
  if (stats.uid !== CONTAINER_USER_ID && (stats.mode & 0o004) === 0)
    return [`the nodes run as user ${CONTAINER_USER_ID} and cannot read ${path}; allow it with chmod -R a+rX`];
  return stats.isDirectory() ? readdirSync(path).flatMap((name) => unreadableFiles(join(path, name))) : [];
}
