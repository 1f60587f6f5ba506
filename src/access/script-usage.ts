/** Describes which access settings one version of a script uses. */
import type { LoginMode } from './enforcement-mode.js';
import { withoutComments } from './lua-source.js';
import { isBundled } from './released-scripts.js';

/** What one version of a script did while it loaded. */
export interface ScriptUsage {
  /** Source text by file name. The entry file is first. */
  readonly sources: ReadonlyMap<string, string>;
  readonly optionsRead: ReadonlySet<string>;
  /** Whether the script loaded the current version of lua/access.lua. */
  readonly usesAccessModule: boolean;
  /** Null unless the script called `access.enforce`. */
  readonly login: LoginMode | null;
  /** The names of the callbacks that the script defined. */
  readonly callbacks: readonly string[];
}

/** Returns true if the script reads the option while it loads, or has code that reads it later. */
export function readsOption({ optionsRead, sources }: ScriptUsage, name: string): boolean {
  const lookup = new RegExp(`\\boption\\s*\\(?\\s*["']${name}["']`);
  return optionsRead.has(name) || [...sources.values()].some((text) => lookup.test(withoutComments(text)));
}

/** Matches a use of `mix.server.option` other than a call with a literal name, as in a helper function. */
const INDIRECT_LOOKUP = /\.\s*option\b(?!\s*\(\s*["'][^"']*["']\s*\)|\s*["'])/;

/** Returns true if a callback may read the option through a helper, because the code contains its name or a part of it. */
export function mayReadOption({ sources }: ScriptUsage, name: string): boolean {
  const code = [...sources.values()]
    .filter((text) => !isBundled(text))
    .map(withoutComments)
    .join('\n');
  if (!INDIRECT_LOOKUP.test(code)) return false;
  const isPart = (text: string): boolean => /^_|_$/.test(text) && (name.startsWith(text) || name.endsWith(text));
  const hasLiteral = [...code.matchAll(/["'](\w+)["']/g)].some(([, text]) => text === name || isPart(text));
  return hasLiteral || (name.includes('_') && new RegExp(`\\b${name}\\b`).test(code));
}
