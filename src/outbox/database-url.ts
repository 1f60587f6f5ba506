/** Reads the URL of the database, including the parameters that other drivers use for the schema. */
import { readTlsSettings, TLS_PARAMETERS, type TlsSettings } from './database-tls.js';

export interface DatabaseUrl {
  /** The URL without its TLS parameters, which pg would interpret differently than psql does. */
  readonly connectionString: string;
  readonly tls: TlsSettings;
  /** The schemas in which to look for the table first. */
  readonly schemas: readonly string[];
  /** The names of the parameters that have no effect. */
  readonly ignored: readonly string[];
}

export const MALFORMED_URL =
  'expected postgres://USER:PASSWORD@HOST:PORT/DATABASE, with the special characters of the password percent-encoded';

/** An unencoded /, ? or # would turn a part of the password into a host or database name, which errors quote. */
const URL_PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?#\n]*@)?([^/?#@\n]*)(?:\/[^?#@\n]*)?)(?:\?(\w+=[^#\n]*))?$/;

const SCHEMA_PARAMETERS = ['schema', 'currentSchema', 'search_path'];
const PG_PARAMETERS = [
  'host',
  'port',
  'user',
  'password',
  'options',
  'application_name',
  'fallback_application_name',
  'statement_timeout',
  'lock_timeout',
  'query_timeout',
  'idle_in_transaction_session_timeout',
];
const KNOWN_PARAMETERS = [...TLS_PARAMETERS, ...SCHEMA_PARAMETERS, ...PG_PARAMETERS];

/** Returns the reason as a string if the URL is invalid. The reason never quotes the password. */
export function parseDatabaseUrl(url: string, env: NodeJS.ProcessEnv): DatabaseUrl | string {
  const parts = URL_PARTS.exec(url);
  if (parts === null) return syntaxProblem(url);
  const [, base, host, query = ''] = parts;
  const parameters = Object.fromEntries(new URLSearchParams(query));
  if (/^[^/%].*,/.test(parameters.host || host))
    return 'several hosts are not supported; name one host that leads to the primary server, or run a relay for each host';
  const tls = readTlsSettings(parameters, env);
  if (typeof tls === 'string') return tls;
  const others = query.split('&').filter((pair) => !TLS_PARAMETERS.includes(pair.split('=')[0]));
  return {
    connectionString: `${base}?${others.join('&')}`,
    tls,
    schemas: schemasOf(parameters),
    ignored: Object.keys(parameters).filter((name) => !KNOWN_PARAMETERS.includes(name)),
  };
}

function syntaxProblem(url: string): string {
  if (url.startsWith('jdbc:postgresql:')) return 'this is a JDBC URL; remove the prefix "jdbc:"';
  const driver = /^postgres(?:ql)?(\+\w+):\/\//.exec(url)?.[1];
  if (driver !== undefined) return `the scheme names a driver; remove "${driver}"`;
  if (/^["']/.test(url)) return 'the URL begins with a quotation mark; remove the quotes around it';
  if (/^[\w ]+=/.test(url)) return 'expected a postgres:// URL, not a list of keywords and values';
  return /^postgres(ql)?:\/\//.test(url) ? MALFORMED_URL : 'the URL must begin with postgres:// or postgresql://';
}

/** Prisma's `schema` is one exact name. JDBC's `currentSchema` and pgx's `search_path` are lists of SQL identifiers. */
function schemasOf({ schema, currentSchema, search_path }: Readonly<Record<string, string>>): string[] {
  if (schema) return [schema];
  const names = (currentSchema || search_path || '').match(/"(?:[^"]|"")+"|[^,\s]+/g) ?? [];
  return names.map((name) =>
    name.startsWith('"') ? name.slice(1, -1).replaceAll('""', '"') : name.replace(/[A-Z]/g, (c) => c.toLowerCase()),
  );
}
