/** Expands `${NAME}` and `${NAME:-default}` in configuration values. `$${` is a literal `${`. */
import { isSecretName } from '../redact.js';
import { unquoted } from './quotes.js';

export type Environment = Readonly<Record<string, string | undefined>>;

/** A value that consists of one reference and nothing else. */
export const WHOLE_REFERENCE = /^\$\{[A-Za-z_]\w*(:-[^}]*)?\}$/;

const UNTERMINATED_REFERENCE = /^\$\{[A-Za-z_]\w*$/;
const ESCAPE_OR_REFERENCE = /\$\$\{|\$\{([A-Za-z_]\w*)([^}]*)\}/g;

export interface Expansion {
  readonly text: string;
  /** The variables that the value refers to. */
  readonly names: readonly string[];
  readonly errors: readonly string[];
}

/** Returns a variable without the carriage return that a `.env` file from Windows leaves at its end; '' if it is unset. */
export function readVariable(env: Environment, name: string): string {
  return Object.hasOwn(env, name) ? (env[name] ?? '').replace(/\r$/, '') : '';
}

/** An empty variable counts as unset. The values of variables are not expanded again. */
export function expandVariables(value: string, env: Environment): Expansion {
  const names: string[] = [];
  const errors: string[] = [];
  if (UNTERMINATED_REFERENCE.test(value)) errors.push(`the variable reference has no closing brace; write \${NAME}`);
  const text = value.replace(ESCAPE_OR_REFERENCE, (_all, name: string | undefined, rest: string) => {
    if (name === undefined) return '${';
    names.push(name);
    const found = readVariable(env, name);
    if (rest !== '' && (!rest.startsWith(':-') || rest.includes('${')))
      errors.push(`unsupported variable reference; write \${NAME} or \${NAME:-default}, or $\${ for a literal \${`);
    else if (found === '' && rest === '')
      errors.push(`the environment variable ${name} is not set or is empty; set it, or write \${${name}:-default}`);
    return found || rest.slice(':-'.length);
  });
  return { text, names, errors };
}

/** References in the syntax of other tools: `${ NAME }`, `$(NAME)`, `{$NAME}`, `$env:NAME`, `%NAME%` and `{{ name }}`. */
const FOREIGN_REFERENCE =
  /(?<!\$)\$\{\s+\w+\s*\}|^(\$\(\w+\)|\{\$\w+\}|\$env:\w+|%[A-Z_][A-Z\d_]+%|\$?\{\{[\w\s.|-]+\}\})$/;

/** Returns true if the text was probably meant as a variable reference, but in a syntax that is not expanded. */
export function looksUnexpanded(text: string, env: Environment): boolean {
  const trimmed = text.trim();
  if (unquoted(trimmed) !== trimmed) {
    // People quote a random secret because it contains a dollar sign, so only a name such as JWT_SECRET counts here.
    const quotedName = /^\$\{?(\w+)\}?$/.exec(unquoted(trimmed))?.[1];
    if (quotedName !== undefined && isSecretName(quotedName)) return true;
  }
  const name = /^\$([A-Za-z_]\w*)$/.exec(trimmed)?.[1];
  if (name === undefined) return FOREIGN_REFERENCE.test(trimmed);
  // A password may begin with a dollar sign, as in $uperSecret.
  return name === name.toUpperCase() || /^(secret|[a-z]+(_[a-z]+)+)$/.test(name) || Object.hasOwn(env, name);
}
