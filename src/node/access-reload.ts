/** Applies changed token keys and channel rules to the running client listeners. */
import { isDeepStrictEqual } from 'node:util';
import { ACCESS_OPTIONS, mergeOptions } from '../access/listener-options.js';
import type { Config, ServerConfig } from '../config/schema.js';
import { MeshError } from '../errors.js';
import type { Script } from '../scripting/script.js';
import type { NodeParts } from './build.js';

type Options = ServerConfig['options'];

/** Applies the change to all listeners or to none. Returns false, and logs the reason, if it was refused. */
export function reloadAccess({ config, scripts, log }: NodeParts, requested: Config): boolean {
  const updates: (() => void)[] = [];
  for (const [i, server] of config.servers.entries()) {
    // Other changes to the list wait for a restart. Until then, a listener that was moved or removed keeps its own options.
    const same = [requested.servers[i], ...requested.servers].find(
      (other) => other?.port === server.port && other.protocol === server.protocol,
    );
    try {
      const options = reloadedOptions(server.options, same?.options ?? server.options);
      updates.push(prepare(server, scripts[i], options, requested));
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      log.error('cannot apply the changed client access settings; the previous settings stay in effect', {
        event: 'settings_refused',
        setting: `servers.${i}`,
        reason: error.message,
      });
      return false;
    }
  }
  for (const update of updates) update();
  return true;
}

/** Takes the access options from `requested`. All other options keep their values until a restart. */
function reloadedOptions(running: Options, requested: Options): Options {
  const isLive = ({ name }: Options[number]): boolean => ACCESS_OPTIONS.includes(name);
  const fixed = (options: Options): Options => options.filter((option) => !isLive(option));
  if (isDeepStrictEqual(fixed(running), fixed(requested))) return requested;
  return [...fixed(running), ...requested.filter(isLive)];
}

function prepare(server: ServerConfig, script: Script, options: Options, { clients }: Config): () => void {
  const { listener, usage } = script.access;
  const before = listener.options;
  const after = mergeOptions({ protocol: server.protocol, options }, clients);
  const changed = [...before.keys(), ...after.keys()].filter(
    (name) => before.get(name)?.value !== after.get(name)?.value,
  );
  if (changed.length === 0) return () => void Object.assign(server, { options });
  const problem = script.access.problemWith(after);
  if (problem !== null) throw new MeshError('invalid_argument', problem);
  const needsReload = changed.some((name) => usage.optionsRead.has(name));
  const apply = listener.prepareUpdate(after);
  return () => {
    apply();
    server.options = options;
    // A script that read an option at its top level would otherwise keep the old key or rule.
    if (needsReload) script.reload();
  };
}
