/** The scripts of a node: one VM per configured server. */
import { existsSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import type { Config, ServerConfig } from '../config/schema.js';
import { packagePath } from '../runtime/package-path.js';
import type { ScriptHost } from '../scripting/host.js';
import { createScript, type Script } from '../scripting/script.js';
import type { CleanupStack } from './cleanup-stack.js';

/** In the order of `servers`. A script that is missing or does not parse ends the start with a MeshError. */
export async function loadScripts(
  { lua, servers, clients }: Config,
  folder: string,
  host: ScriptHost,
  takedown: CleanupStack,
): Promise<Script[]> {
  const scripts: Script[] = [];
  for (const server of servers) {
    const script = await createScript({ ...lua, ...server, clients, entry: entryFile(server, folder) }, host);
    takedown.add(() => script.close());
    scripts.push(script);
  }
  return scripts;
}

/** A script's path: from the configuration's folder, or, for a default script that is not there, the one that ships with lumesh. */
export function entryFile(server: ServerConfig, folder: string): string {
  const entry = server.entry || `lua/entry.${server.protocol}.lua`;
  const own = isAbsolute(entry) ? entry : resolve(folder, entry);
  if (existsSync(own) || isAbsolute(entry)) return own;
  const ours = packagePath(entry);
  return entry.startsWith('lua/') && existsSync(ours) ? ours : own;
}
