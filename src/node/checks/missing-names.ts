/** Finds the library names that a script and its modules use, but that do not exist. */
import { resolve } from 'node:path';
import { type ApiUsage, usedNames } from '../../scripting/loading/api-usage-scanner.js';
import { ScriptFiles } from '../../scripting/loading/script-files.js';
import type { Script } from '../../scripting/script.js';

/** Scripts may add entries to these tables, so unknown names in them are not errors. */
const DYNAMIC_NAMES = /^package\.(loaded|preload)\./;

type FileUsage = ApiUsage & { readonly file: string };

/**
 * Returns the first use of each missing name in each file, such as "entry.lua:12: mix.redis.push". The names are resolved in
 * `loaded`, which need not be the script at the path `entry`.
 */
export function missingNames(loaded: Script, entry: string): string[] {
  return describeUses(scan(entry), (name) => !DYNAMIC_NAMES.test(name) && !loaded.finds(name));
}

/**
 * Like `missingNames`, but returns only the calls of `mix.*` functions. It omits a name if the script also tests or assigns it,
 * or a missing table that contains it, because such a script expects the name to be absent.
 */
export function missingApiCalls(loaded: Script, entry: string): string[] {
  const usages = scan(entry);
  const optional = new Set(usages.flatMap(({ uncalled }) => uncalled).filter((name) => !loaded.finds(name)));
  const isOptional = (name: string) =>
    name.split('.').some((_, i, parts) => optional.has(parts.slice(0, i + 1).join('.')));
  return describeUses(usages, (name) => name.startsWith('mix.') && !loaded.finds(name) && !isOptional(name));
}

const scan = (entry: string): FileUsage[] =>
  readSources(entry).map(({ name, text }) => ({ file: name, ...usedNames(text) }));

function describeUses(usages: readonly FileUsage[], isMissing: (name: string) => boolean): string[] {
  const defined = new Set(usages.flatMap(({ made }) => made));
  return usages.flatMap(({ file, names }) =>
    names
      .filter(({ name }) => !defined.has(name) && isMissing(name))
      .map(({ name, line }) => `${file}:${line}: ${name}`),
  );
}

/** Returns the source of the entry script and of the user modules that it requires. Bundled modules are skipped. */
function readSources(entry: string): { readonly name: string; readonly text: string }[] {
  const files = new ScriptFiles(resolve(entry));
  const texts = new Map<string, { name: string; text: string }>();
  const paths = [resolve(entry)];
  for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
    if (texts.has(path) || !path.startsWith(files.folder)) continue;
    const read = files.read(path);
    if (typeof read === 'string') continue;
    const text = read.text.toString();
    texts.set(path, { name: read.name, text });
    for (const { name } of usedNames(text).modules) {
      const found = files.find(name);
      if ('path' in found) paths.push(found.path);
    }
  }
  return [...texts.values()];
}
