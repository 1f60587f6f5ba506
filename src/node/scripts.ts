/** Loads a node's scripts, with one Lua VM per client listener. */
import { existsSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import type { Config, ServerConfig } from '../config/schema.js';
import { packagePath } from '../runtime/package-path.js';
import type { ScriptHost } from '../scripting/host.js';
import { createScript, type Script } from '../scripting/script.js';
import type { CleanupStack } from './cleanup-stack.js';

/** Returns the scripts in the order of `servers`. Throws a MeshError if a script is missing or invalid. */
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

/**
 * Resolves a script's path relative to the configuration's folder. A missing script under `lua/` falls back to the
 * bundled one.
 */
export function entryFile(server: ServerConfig, folder: string): string {
  const entry = server.entry || `lua/entry.${server.protocol}.lua`;
  const own = isAbsolute(entry) ? entry : resolve(folder, entry);
  if (existsSync(own) || isAbsolute(entry)) return own;
  const ours = packagePath(entry);
  return entry.startsWith('lua/') && existsSync(ours) ? ours : own;
}
