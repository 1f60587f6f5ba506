/** Checks a script without starting a node: whether it loads, and whether it uses Lua API names that do not exist. */
import { hasTokenKey, mergeOptions } from '../../access/listener-options.js';
import { clientProtocol } from '../../adapters/index.js';
import type { Problem } from '../../config/errors.js';
import type { Loaded } from '../../config/load.js';
import type { Config, LuaConfig, ServerConfig } from '../../config/schema.js';
import { scriptSlots } from '../../config/script-slots.js';
import { MeshError } from '../../errors.js';
import { packagePath } from '../../runtime/package-path.js';
import { callbacksOf, hasConnectionCallbacks } from '../../scripting/callbacks/callback-names.js';
import type { ScriptHost } from '../../scripting/host.js';
import { createScript, type Script } from '../../scripting/script.js';
import type { ScriptOptions } from '../../scripting/script-options.js';
import { type CallableScript, callableScripts } from '../script-calls.js';
import { scriptOptions } from '../scripts.js';
import { guardImplicitListener } from '../settings/implicit-listener.js';
import { deadlineProblems } from './deadline-rules.js';
import { listenerWarnings } from './listener-log.js';
import { missingApiCalls, missingNames } from './missing-names.js';
import { startProblems } from './missing-settings.js';

const NO_NODE = 'the script is only being checked, so no node is running';
const PLACEHOLDER_KEY = { name: 'token_hmac_secret', value: 'a-placeholder-that-verifies-no-token', valueFile: '' };

export interface ScriptCheck {
  /** The load error with file and line, or null if the script loads. */
  readonly problem: string | null;
  /** One entry per unknown name, such as "entry.lua:12: mix.redis.push". */
  readonly missing: readonly string[];
}

/** Checks the script at the path `entry`. Its top-level code runs against a no-op host. */
export async function checkScript(lua: LuaConfig, server: ServerConfig, entry: string): Promise<ScriptCheck> {
  const script = await tryLoad({ ...lua, ...server, entry }, server);
  return { problem: typeof script === 'string' ? script : null, missing: await findMissingNames(lua, server, entry) };
}

/** Loads every listener's script. `warnings` holds likely mistakes, such as mistyped callbacks and unknown API names. */
export async function checkScripts(
  loaded: Loaded,
  { needsCodes = false } = {},
): Promise<{
  readonly problems: readonly Problem[];
  readonly warnings: readonly string[];
  /** The scripts that backends can call. The list is empty if any script has a problem. */
  readonly callable: readonly CallableScript[];
}> {
  const { config, file, sources } = loaded;
  const results: (Script | null)[] = [];
  const problems: Problem[] = [];
  const warnings: string[] = [];
  for (const slot of scriptSlots(config)) {
    const { setting: path, server } = slot;
    const options = scriptOptions(loaded, slot);
    const { entry } = options;
    const warn = (message: string) => void warnings.push(`${entry}: ${message}`);
    const script = await tryLoad(options, server, { ...NULL_HOST, log: { ...NULL_HOST.log, warn } });
    results.push(typeof script === 'string' ? null : script);
    const origin = { path, source: sources.get(path) ?? file ?? 'default' };
    if (typeof script === 'string') {
      const text = needsCodes ? await errorWithTokenKey(config, server, options) : null;
      problems.push(text === null ? { ...origin, text: script } : { ...origin, text, code: 'script_error' });
      continue;
    }
    for (const text of deadlineProblems(script, config)) problems.push({ ...origin, text });
  }
  problems.push(...startProblems(loaded, results));
  const scripts = results.filter((script) => script !== null);
  if (problems.length === 0)
    warnings.push(...listenerWarnings(config, scripts, guardImplicitListener(loaded, scripts)));
  const callable = problems.length === 0 ? callableScripts({ config, scripts }) : [];
  // Several listeners can run the same script.
  return { problems, warnings: [...new Set(warnings)], callable };
}

/** Loads a script again, with a placeholder if its listener has no token key. Returns the load error, or null. */
async function errorWithTokenKey(
  { clients }: Config,
  server: ServerConfig,
  given: ScriptOptions,
): Promise<string | null> {
  const hasKey = hasTokenKey(mergeOptions(server, clients));
  const options = hasKey ? server.options : [...server.options, PLACEHOLDER_KEY];
  try {
    (await createScript({ ...given, options, reloadSeconds: 0 }, NULL_HOST)).close();
    return null;
  } catch (error) {
    if (error instanceof MeshError) return error.message;
    throw error;
  }
}

/** Returns the script, which is closed again, or the reason why it cannot be used. */
async function tryLoad(options: ScriptOptions, server: ServerConfig, host = NULL_HOST): Promise<Script | string> {
  try {
    const script = await createScript({ ...options, reloadSeconds: 0 }, host);
    const callbacks = callbacksOf(server.protocol);
    if (hasConnectionCallbacks(server.protocol) && !callbacks.some((name) => script.defines(name)))
      host.log.warn(`the script defines no callback; expected a global function named one of ${callbacks.join(', ')}`);
    // A callback that calls an unknown function would fail only when it runs.
    for (const call of missingApiCalls(script, options.entry))
      host.log.warn(
        `${call} is not in the Lua API; check the spelling in docs/reference/lua.md, or see docs/upgrade-notes.md`,
      );
    script.close();
    clientProtocol(server).validate?.(server, script);
    return script;
  } catch (error) {
    if (error instanceof MeshError) return error.message;
    throw error;
  }
}

async function findMissingNames(lua: LuaConfig, server: ServerConfig, entry: string): Promise<string[]> {
  // All scripts see the same API, so names are resolved in the default script, which is known to load.
  const bundledEntry = packagePath(`lua/entry.${server.protocol}.lua`);
  const script = await createScript(
    { ...lua, ...server, options: [], reloadSeconds: 0, entry: bundledEntry },
    NULL_HOST,
  );
  try {
    return missingNames(script, entry);
  } finally {
    script.close();
  }
}

const noop = (): void => undefined;

/** A script host whose operations do nothing or fail. */
const NULL_HOST: ScriptHost = {
  log: { debug: noop, info: noop, warn: noop, error: noop },
  meter: { count: noop, observe: noop },
  audit: { record: noop },
  subscribe: (_connection, _channel, done) => done({ ok: false, reason: 'not_ready' }),
  prepareSubscribe: noop,
  history: { positionOf: () => null, read: (_channel, _query, done) => done({ ok: false, reason: 'not_ready' }) },
  channelsOf: () => [],
  unsubscribe: noop,
  unsubscribeAll: noop,
  publish: () => ({ reason: 'not_ready', text: NO_NODE }),
  send: (_client, _payload, _binary, done) => done(NO_NODE),
  presence: { validate: () => null, list: (_channel, _query, done) => done({ ok: false, reason: 'not_ready' }) },
  shown: () => {},
  connection: () => undefined,
  queuePush: () => ({ ok: false, error: NO_NODE }),
};
