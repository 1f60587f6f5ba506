/** Refuses secrets that were meant to say "none". Anyone could otherwise sign a token with the secret "false". */
import { unquoted } from '../sources/quotes.js';

/** The names of settings and listener options that hold a secret. */
const SECRET_NAME = /(secret|password|passphrase|(secret|api|hmac|signing|private)_?key)$/i;
/** A script's option that begins with one of these words, such as `requirePassword`, is a flag. */
const FLAG_PREFIX = /^(allow|check|has|hide|need|no|require|skip|use|verify|with)s?$/i;
/** Further words that suggest a flag. No built-in secret has one in its name. */
const FLAG_WORD =
  /^(accept|ask|disable|enable|enforce|expect|force|ignore|include|is|log|mask|must|prompt|redact|remember|send|should|show|validate|want|without)s?$/i;
const WORD_BOUNDARY = /[^a-zA-Z]+|(?<=[a-z])(?=[A-Z])/;
/** Booleans, and the words that templates and other languages write for a missing value. */
const PLACEHOLDER = /^\s*(true|false|yes|no|on|off|0|none|null|nil|undefined)\s*$/i;
export const EMPTY_QUOTES = /^\s*(["'])\s*\1\s*$/;

const BOOLEAN = /^\s*(true|false)\s*$/i;
/** The names of credentials that are usually sent to another service, which may really expect a word such as "none". */
const CREDENTIAL_NAME = /(password|passphrase|api_?key)$/i;

const BUILT_IN_OPTION = /^(subscription_)?token_/;
const FLAG_HINT = '. If the option is a flag, begin its name with a word such as "require" or "use"';

/**
 * A name such as `webhook_verify_secret` or `logSigningKey` may belong to a flag or to a secret. It counts as a flag only
 * if its value is a boolean, which the Lua API does not accept as a key.
 */
function isFlag(name: string, value: unknown): boolean {
  const words = name.replace(SECRET_NAME, '').split(WORD_BOUNDARY);
  if (FLAG_PREFIX.test(words[0])) return true;
  return typeof value === 'boolean' && words.some((word) => FLAG_PREFIX.test(word) || FLAG_WORD.test(word));
}

function isRefused(name: string, value: unknown, [section]: readonly string[]): boolean {
  if (!SECRET_NAME.test(name) || isFlag(name, value)) return false;
  const text = String(value);
  if (CREDENTIAL_NAME.test(name) && section !== 'access') return BOOLEAN.test(text);
  return EMPTY_QUOTES.test(text) || PLACEHOLDER.test(unquoted(text));
}

/** Checks every secret below `path`, including those among the options of listeners. */
export function validateSecrets(
  group: object,
  report: (path: string, text: string) => void,
  path: readonly string[] = [],
): void {
  for (const [key, value] of Object.entries(group)) {
    const isOption = key === 'value' && path.at(-2) === 'options' && 'name' in group;
    const name = isOption ? String(group.name) : key;
    if (typeof value === 'object' && value !== null) validateSecrets(value, report, [...path, key]);
    else if (value !== undefined && isRefused(name, value, path))
      report(
        [...path, key].join('.'),
        `${name} must be a secret text, not a boolean, a word such as "none" or empty quotation marks; to have no secret, remove it${isOption && !BUILT_IN_OPTION.test(name) ? FLAG_HINT : ''}`,
      );
  }
}
