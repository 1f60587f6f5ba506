/** Recognizes the bundled scripts of every release, so that the node knows whether a script may contain a user's checks. */
import { createHash } from 'node:crypto';
import type { ScriptUsage } from './enforcement.js';
import { withoutComments } from './lua-source.js';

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
