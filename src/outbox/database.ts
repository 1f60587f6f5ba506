/** Connects to PostgreSQL. This is the only file that loads the `pg` package. */
import type { ConnectionOptions } from 'node:tls';
import type { Client, ClientConfig } from 'pg';
import { lazyPackage } from '../runtime/lazy.js';
import { isTlsOptional, serverHasNoTls, tlsAdvice, tlsOptions } from './database-tls.js';
import { type DatabaseUrl, MALFORMED_URL, parseDatabaseUrl } from './database-url.js';
import { describeCause } from './reporter.js';

const pg = lazyPackage<typeof import('pg')>('pg');

const CONNECT_TIMEOUT_MS = 10_000;
/** Detects a server that has disappeared without closing the connection. */
export const QUERY_TIMEOUT_MS = 30_000;
/** The SQLSTATE classes of a refused login: 28 in PostgreSQL, and 08 in PgBouncer. */
const LOGIN_REFUSED = /^(28|08)/;

function createClient({ connectionString, tls }: DatabaseUrl, ssl: ConnectionOptions | false): Client {
  return new (pg().Client)({
    connectionString,
    ssl,
    sslnegotiation: tls.negotiation as ClientConfig['sslnegotiation'],
    fallback_application_name: 'lumesh outbox',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    query_timeout: QUERY_TIMEOUT_MS,
  });
}

/** Like `parseDatabaseUrl`, but also checks that pg accepts the URL and that its certificate files are readable. */
export function checkDatabaseUrl(text: string, env: NodeJS.ProcessEnv): DatabaseUrl | string {
  const url = parseDatabaseUrl(text, env);
  if (typeof url === 'string') return url;
  try {
    createClient(url, tlsOptions(url.tls));
    return url;
  } catch (error) {
    return error instanceof TypeError || error instanceof URIError ? MALFORMED_URL : (error as Error).message;
  }
}

/** `onLost` is called if the connection fails later. */
export async function connect(url: DatabaseUrl, onLost: (error: Error) => void): Promise<Client> {
  const client = await open(url, tlsOptions(url.tls)).catch((error: Error) => {
    if (isTlsOptional(url.tls) && mayBeCausedByTls(error)) return openWithoutTls(url, error);
    const advice = tlsAdvice(error, url.tls);
    throw advice === null ? error : new Error(`${error.message}; ${advice}`);
  });
  return client.once('error', onLost);
}

async function open(url: DatabaseUrl, ssl: ConnectionOptions | false): Promise<Client> {
  const client = createClient(url, ssl).on('error', () => undefined);
  try {
    await client.connect();
    return client;
  } catch (error) {
    void client.end();
    throw error;
  }
}

/** As in psql, a failed handshake or login leads to an attempt without TLS, but an unreachable or busy server does not. */
function mayBeCausedByTls(error: NodeJS.ErrnoException): boolean {
  if (error instanceof pg().DatabaseError) return LOGIN_REFUSED.test(error.code ?? '');
  const isUnreachable = error instanceof AggregateError || ['connect', 'getaddrinfo'].includes(error.syscall ?? '');
  return !isUnreachable && error.message !== 'timeout expired';
}

/** Reports both errors, because a server that requires TLS would otherwise hide a wrong password. */
function openWithoutTls(url: DatabaseUrl, tlsError: Error): Promise<Client> {
  return open(url, false).catch((error: Error) => {
    if (serverHasNoTls(tlsError) || tlsError.message === error.message) throw error;
    throw new Error(`with TLS: ${tlsError.message}; without TLS: ${describeCause(error)}`);
  });
}
