/** Connects to PostgreSQL. This is the only file that loads the `pg` package. */
import type { Client } from 'pg';
import { lazyPackage } from '../runtime/lazy.js';

const pg = lazyPackage<typeof import('pg')>('pg');

const CONNECT_TIMEOUT_MS = 10_000;
/** Detects a server that has disappeared without closing the connection. */
export const QUERY_TIMEOUT_MS = 30_000;
const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'];

const parameterOf = (url: string, name: string): string | undefined =>
  new URLSearchParams(url.split('?')[1]).getAll(name).at(-1);

function createClient(url: string): Client {
  // By default, pg treats most values of sslmode as verify-full. `no-verify` exists only in that default mode.
  const needsFlag = (parameterOf(url, 'sslmode') ?? 'no-verify') !== 'no-verify' && !parameterOf(url, 'uselibpqcompat');
  return new (pg().Client)({
    connectionString: needsFlag ? `${url}&uselibpqcompat=true` : url,
    fallback_application_name: 'lumesh outbox',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    query_timeout: QUERY_TIMEOUT_MS,
  });
}

/** Returns the reason why a connection URL is invalid, without quoting its password, or null if it is valid. */
export function databaseUrlProblem(url: string): string | null {
  const expected = 'expected a postgres:// URL in which the special characters of the password are percent-encoded';
  // An unencoded /, ? or # would turn a part of the password into a host or database name, which errors quote.
  if (!/^postgres(ql)?:\/\/[^/?#\n]*(\/[^?#@\n]*)?(\?\w+=[^#\n]*)?$/.test(url)) return expected;
  if (!SSL_MODES.includes(parameterOf(url, 'sslmode') ?? 'disable'))
    return `sslmode must be one of ${SSL_MODES.join(', ')}`;
  try {
    createClient(url);
    return null;
  } catch (error) {
    return error instanceof TypeError || error instanceof URIError ? expected : (error as Error).message;
  }
}

/** `onLost` is called if the connection fails later. */
export async function connect(url: string, onLost: (error: Error) => void): Promise<Client> {
  const isTlsOptional = ['allow', 'prefer'].includes(parameterOf(url, 'sslmode') ?? '');
  const client = createClient(isTlsOptional ? `${url}&sslmode=prefer` : url);
  client.on('error', () => undefined);
  try {
    await client.connect();
  } catch (error) {
    void client.end();
    if (isTlsOptional && /does not support SSL/.test((error as Error).message))
      return connect(`${url}&sslmode=disable`, onLost);
    throw error;
  }
  return client.once('error', onLost);
}
