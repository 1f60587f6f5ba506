/** The functions and constants in docs/reference/lua.md. Each has its own section, or an item in a list. */
import { readFileSync } from 'node:fs';

const reference = readFileSync(new URL('../../docs/reference/lua.md', import.meta.url), 'utf8');

export const DOCUMENTED: readonly { readonly name: string; readonly signature: string }[] = [
  ...reference.matchAll(/^#### (?<name>\S+)\n\n`(?<signature>.+?)`/gm),
  ...reference.matchAll(/^- `(?<signature>(?:[\w., ]+ = )?(?<name>[\w.:]+)[^`]*)`: /gm),
].map(({ groups }) => ({ name: groups!.name, signature: groups!.signature }));
