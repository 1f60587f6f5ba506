/** Finds values whose quotation marks were probably meant for a shell. */
import { unquoted } from '../sources/quotes.js';

/** Warns about each quoted flag, and each quoted variable among `used`. The values are omitted, because they may be secrets. */
export function quoteWarnings(
  { env = {}, flags = [] }: { readonly env?: Readonly<NodeJS.ProcessEnv>; readonly flags?: readonly string[] },
  used: readonly string[],
): string[] {
  const isQuoted = (text = ''): boolean => unquoted(text) !== text;
  const variables = Object.keys(env).filter((name) => isQuoted(env[name]) && used.includes(name));
  const quotedFlags = flags.filter((flag) => isQuoted(flag.slice(flag.indexOf('=') + 1)));
  return [...variables, ...quotedFlags.map((flag) => `--set ${flag.split('=')[0]}`)].map(
    (name) =>
      `the value of ${name} is in quotation marks, which count as part of it; remove them unless that is intended`,
  );
}
