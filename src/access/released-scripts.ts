/** Recognizes the bundled scripts of every release, so that the node knows whether a script may contain a user's checks. */
import { createHash } from 'node:crypto';
import { withoutComments } from './lua-source.js';

/**
 * Fingerprints of the bundled scripts as released. Comparing with the installed files would not work, because users
 * edit those in place or mount their own over them. When the code of one of these scripts changes, a test fails and
 * prints the new fingerprint.
 */
export const RELEASED_SCRIPTS: ReadonlySet<string> = new Set([
  '045267d75a0b1d70', // access.lua, 0.1.0
  '0ee735b8369c879c', // access.lua, 0.12.0
  '644da68e8ac818aa', // access.lua, 0.16.0
  '56f3aff248263d66', // access.lua
  '4b6c0337ee7e9933', // entry.centrifuge.lua, 0.1.0
  '0e118eb217d15a20', // entry.centrifuge.lua, 0.2.0
  'd2421adec4752422', // entry.centrifuge.lua, 0.15.0
  '7fe020fec5444ad3', // entry.centrifuge.lua, 0.16.0
  'bb439642f0ee671a', // entry.centrifuge.lua
  '91955c954561fd5b', // entry.jsonrpc.lua, 0.1.0
  '69e22c78e091d94a', // entry.jsonrpc.lua, 0.6.0
  '0734c7cae57d76f6', // entry.jsonrpc.lua, 0.11.0
  '003e609d96a0fd09', // entry.jsonrpc.lua, 0.12.0
  'ce49853efc198deb', // entry.jsonrpc.lua, 0.16.0
  '59bdc725a09c1355', // entry.jsonrpc.lua
  '98f18b83e5f12bc6', // entry.length.lua, 0.1.0
  '9c87fbb06758747a', // entry.length.lua, 0.6.0
  '37a3930a87ae315f', // entry.length.lua, 0.11.0
  '29e8ea70be9e40ee', // entry.length.lua, 0.12.0
  'fad4ee6695faa22e', // entry.length.lua, 0.16.0
  '60a740f0ffdd0eb7', // entry.length.lua
  '4fe2e7b1657c7e6e', // entry.socket.lua, 0.1.0
  '11a1587d1c29b24e', // entry.socket.lua, 0.6.0
  'b4c43dc26de5c1e1', // entry.socket.lua, 0.11.0
  'de3773572352e57c', // entry.socket.lua, 0.12.0
  '93dc7cdefd1c5b08', // entry.socket.lua, 0.16.0
  'ae38a5179100c1a2', // entry.socket.lua
  '40bbba137ce3abb9', // entry.websocket-in-lua.lua, 0.6.0
  'dc438f68585f9721', // entry.websocket-in-lua.lua, 0.11.0
  '55ab0251b4d61554', // entry.websocket-in-lua.lua, 0.12.0
  '0bf4ec1050850dd4', // entry.websocket-in-lua.lua, 0.16.0
  '315af98cfdfcf01d', // entry.websocket-in-lua.lua
  '9266f78a6341ca90', // entry.websocket.lua, 0.1.0
  '0f5b1c696b035607', // entry.websocket.lua, 0.2.0
  '78bd1c18e5b7258c', // entry.websocket.lua, 0.3.0
  '42663513683b74f7', // entry.websocket.lua, 0.4.0
  '59ded0ead81acd7c', // entry.websocket.lua, 0.5.0
  '17c99f8b1bc94ab2', // entry.websocket.lua, 0.6.0
  '0cbaa036faca6e4e', // entry.websocket.lua, 0.7.0
  'ca234281e0605374', // entry.websocket.lua, 0.8.0
  'aaa64e8c066f8429', // entry.websocket.lua, 0.9.0
  'da129066862b412e', // entry.websocket.lua, 0.11.0
  '4ba1e7ede44e62ac', // entry.websocket.lua, 0.12.0
  'bc524f832a2c24cc', // entry.websocket.lua, 0.16.0
  '0dd50ac98b1f1998', // entry.websocket.lua
  'cb3c0ea25bfb3dfb', // rate.lua, 0.1.0
  'fbcb70cfab2083b5', // rate.lua
]);

/**
 * Fingerprints of entry.centrifuge.lua and its modules. A test fails if the current ones are missing, which would only
 * cost memory.
 */
export const DEFAULT_CENTRIFUGE_FILES: ReadonlySet<string> = new Set([
  'd2421adec4752422', // entry.centrifuge.lua, 0.15.0
  '7fe020fec5444ad3', // entry.centrifuge.lua, 0.16.0
  'bb439642f0ee671a', // entry.centrifuge.lua
  'bdca60b5dfaae817', // proxies.lua, 0.15.0
  'a63f24bca85c88c7', // proxies.lua
  '4d03e24f2e60eac3', // option_patterns.lua
]);

/** Returns a hash of Lua source that ignores comments and whitespace. */
export function fingerprint(lua: string): string {
  return createHash('sha256').update(withoutComments(lua).replace(/\s+/g, '')).digest('hex').slice(0, 16);
}

interface ScriptSources {
  /** Source text by file name. */
  readonly sources: ReadonlyMap<string, string>;
}

export const isReleased = (lua: string): boolean => RELEASED_SCRIPTS.has(fingerprint(lua));

/** Like `isReleased`, but also recognizes the modules of the Centrifugo script. */
export const isBundled = (lua: string): boolean => isReleased(lua) || DEFAULT_CENTRIFUGE_FILES.has(fingerprint(lua));

/** Returns true if the script or one of its modules differs from the bundled ones. */
export const isCustomScript = ({ sources }: ScriptSources): boolean => ![...sources.values()].every(isReleased);

/** Returns true for the default Centrifugo script, in any mix of bundled files and unmodified copies. */
export const isDefaultCentrifugeScript = ({ sources }: ScriptSources): boolean =>
  [...sources.values()].every((lua) => DEFAULT_CENTRIFUGE_FILES.has(fingerprint(lua)));

/** Like `isCustomScript`, but ignores the modules that only frame the packets of a TCP listener. */
export const hasCustomChecks = ({ sources }: ScriptSources): boolean =>
  [...sources].some(([name, text]) => !/^protocols[/\\]/.test(name) && !isReleased(text));
