/**
 * Without a `servers` list, a node opens a WebSocket listener and a Centrifugo listener. The Centrifugo listener must not bypass checks
 * that the user has added to the WebSocket listener.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type ScriptUsage, withoutComments } from '../../access/enforcement.js';
import { KEY_OPTIONS } from '../../access/listener-options.js';
import { IMPLICIT_INDEX, isSecondListenerExplicit } from '../../config/implicit-port.js';
import type { Loaded } from '../../config/load.js';
import { packagePath } from '../../runtime/package-path.js';
import type { Script } from '../../scripting/script.js';

/**
 * Fingerprints of the bundled scripts as released. Comparing with the installed files would not work, because users
 * edit those in place or mount their own over them. When the code of one of these scripts changes, a test fails and
 * prints the new fingerprint.
 */
export const RELEASED_SCRIPTS: ReadonlySet<string> = new Set([
  '9266f78a6341ca90', // entry.websocket.lua, 0.1.0
  '4b6c0337ee7e9933', // entry.centrifuge.lua, 0.1.0
  '0e118eb217d15a20', // entry.centrifuge.lua, 0.2.0
  'd2421adec4752422', // entry.centrifuge.lua
  '045267d75a0b1d70', // access.lua, 0.1.0
  'cb3c0ea25bfb3dfb', // rate.lua, 0.1.0
  '0f5b1c696b035607', // entry.websocket.lua, 0.2.0
  '78bd1c18e5b7258c', // entry.websocket.lua, 0.3.0
  '42663513683b74f7', // entry.websocket.lua, 0.4.0
  '483ef0e8f9391523', // access.lua, 0.4.0
  '59ded0ead81acd7c', // entry.websocket.lua, 0.5.0
  '17c99f8b1bc94ab2', // entry.websocket.lua, 0.6.0
  '0cbaa036faca6e4e', // entry.websocket.lua, 0.7.0
  'ca234281e0605374', // entry.websocket.lua, 0.8.0
  'aaa64e8c066f8429', // entry.websocket.lua, 0.9.0
  'da129066862b412e', // entry.websocket.lua
  '32109434f8eac75e', // access.lua, 0.5.0
  'efff479765e58e1f', // access.lua, 0.6.0
  'fd987f0714b32d08', // access.lua, 0.8.0
  'bc6651b9c59f5fc3', // access.lua, 0.10.0
  'c5da81ca47fd670a', // access.lua
  'fbcb70cfab2083b5', // rate.lua
]);

/** Returns a hash of Lua source that ignores comments and whitespace. */
export function fingerprint(lua: string): string {
  return createHash('sha256').update(withoutComments(lua).replace(/\s+/g, '')).digest('hex').slice(0, 16);
}

/** Returns true if the script or one of its modules differs from the bundled ones. */
export const isCustomScript = ({ sources }: ScriptUsage): boolean =>
  [...sources.values()].some((text) => !RELEASED_SCRIPTS.has(fingerprint(text)));

export function isBundledCentrifugeScript({ sources }: ScriptUsage): boolean {
  const [entry] = sources.values();
  const bundled = fingerprint(readFileSync(packagePath('lua/entry.centrifuge.lua'), 'utf8'));
  return fingerprint(entry) === bundled || RELEASED_SCRIPTS.has(fingerprint(entry));
}

const RESTRICTING_OPTIONS = [...KEY_OPTIONS, 'subscribe'];

/**
 * Returns a function that takes a listener index and describes the checks that the listener would bypass, or returns
 * null if the listener may open. If the WebSocket script is edited after the implicit listener has opened, the implicit
 * listener denies all subscribes and publishes.
 */
export function guardImplicitListener(
  { config, sources }: Loaded,
  scripts: readonly Script[],
): (index: number) => string | null {
  if (isSecondListenerExplicit(sources) || scripts.length <= IMPLICIT_INDEX) return () => null;
  const [main, implicit] = scripts;
  // A user who wrote a script for this listener has decided who may use it.
  if (!isBundledCentrifugeScript(implicit.access.usage)) return () => null;

  let checked: ScriptUsage | null = null;
  let isCustom = false;
  const bypassed = (): string | null => {
    const { usage } = main.access;
    if (usage !== checked) isCustom = isCustomScript(usage);
    checked = usage;
    if (isCustom) return `your script ${main.about().entry}`;
    const { options, origins } = config.servers[0];
    const isRestricted = origins.length > 0 || options.some(({ name }) => RESTRICTING_OPTIONS.includes(name));
    return isRestricted ? 'the access settings of servers.0' : null;
  };
  implicit.access.listener.isSuspended = () => bypassed() !== null;
  return (index) => (index === IMPLICIT_INDEX ? bypassed() : null);
}
