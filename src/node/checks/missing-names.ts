/** Finds the library names that a script and its modules use, but that do not exist. */
import { resolve } from 'node:path';
import { usedNames } from '../../scripting/loading/api-usage-scanner.js';
import { ScriptFiles } from '../../scripting/loading/script-files.js';
import type { Script } from '../../scripting/script.js';

/** Scripts may add entries to these tables, so unknown names in them are not errors. */
const DYNAMIC_NAMES = /^package\.(loaded|preload)\./;

/**
 * Returns the first use in each file of a name that begins with `prefix`, such as "entry.lua:12: mix.redis.push". The names
 * are resolved in `loaded`, which need not be the script at the path `entry`.
 */
export function missingNames(loaded: Script, entry: string, prefix = ''): string[] {
  const used = readSources(entry).map(({ name, text }) => ({ name, ...usedNames(text) }));
  const defined = new Set(used.flatMap((file) => file.made));
  const isDefined = (name: string) => defined.has(name) || DYNAMIC_NAMES.test(name) || loaded.finds(name);
  return used.flatMap(({ name, names }) =>
    names
      .filter((one) => one.name.startsWith(prefix) && !isDefined(one.name))
      .map((one) => `${name}:${one.line}: ${one.name}`),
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
