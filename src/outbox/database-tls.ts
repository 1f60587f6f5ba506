/** Translates psql's TLS parameters and environment variables to the options of Node.js (docs/outbox.md#database-url). */
import { readFileSync } from 'node:fs';
import tls, { type ConnectionOptions } from 'node:tls';

export const TLS_PARAMETERS = [
  'ssl',
  'sslmode',
  'sslrootcert',
  'sslcert',
  'sslkey',
  'sslnegotiation',
  'uselibpqcompat',
];

const MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'] as const;
type Mode = (typeof MODES)[number];

/** Other drivers have the parameter `ssl`, which takes one of these values or a mode. */
const SSL_FLAGS = new Map<string, Mode>([
  ['true', 'verify-full'],
  ['1', 'verify-full'],
  ['false', 'disable'],
  ['0', 'disable'],
]);
/** This value of `sslrootcert` selects the certificate authorities of the operating system. */
const SYSTEM = 'system';

export interface TlsSettings {
  readonly mode: Mode;
  /** The setting that has selected the mode, for error messages. */
  readonly source: string;
  readonly rootCert?: string;
  readonly cert?: string;
  readonly key?: string;
  /** The parameter `sslnegotiation`, which pg validates. If it stayed in the URL, pg would discard the other settings. */
  readonly negotiation?: string;
  readonly warnings: readonly string[];
}

type Values = Readonly<Record<string, string | undefined>>;

const isMode = (text: string): text is Mode => (MODES as readonly string[]).includes(text);
const MODE_EXPECTED = `must be one of ${MODES.join(', ')}`;

function fileProblem(file: string): string | null {
  try {
    return readFileSync(file).length === 0 ? `${file} is empty` : null;
  } catch (error) {
    return (error as Error).message;
  }
}

/**
 * Returns the reason as a string if the URL's parameters are invalid. An unusable environment variable only causes a warning,
 * because it may be meant for another program.
 */
export function readTlsSettings(parameters: Values, env: Values): TlsSettings | string {
  const warnings: string[] = [];
  const variable = (name: string, problemOf: (value: string) => string | null): string | undefined => {
    const value = env[name] || undefined;
    const problem = value && problemOf(value);
    if (problem) warnings.push(`${name} is ignored: ${problem}`);
    return problem ? undefined : value;
  };
  const PGSSLMODE = variable('PGSSLMODE', (value) => (isMode(value) ? null : `it ${MODE_EXPECTED}`));
  const { mode: systemMode } = selectMode(parameters, PGSSLMODE, SYSTEM);
  const systemProblem = systemMode === 'verify-full' ? null : `system requires sslmode=verify-full, not ${systemMode}`;
  const rootCert =
    parameters.sslrootcert ||
    variable('PGSSLROOTCERT', (value) => (value === SYSTEM ? systemProblem : fileProblem(value)));
  const { mode, source } = selectMode(parameters, PGSSLMODE, rootCert);
  if (!isMode(mode)) return `${source === 'ssl' ? 'replace ssl with sslmode, which' : source} ${MODE_EXPECTED}`;
  if (rootCert === SYSTEM && systemProblem !== null) return `sslrootcert=${systemProblem}`;
  if (rootCert === undefined && mode === 'verify-ca')
    return [
      'sslmode=verify-ca requires sslrootcert=FILE; for a public certificate authority, use sslmode=verify-full',
      ...warnings,
    ].join('; ');
  if (rootCert === undefined && mode === 'require' && parameters.sslnegotiation === 'direct')
    warnings.push(
      'sslmode=require does not verify the server; set sslmode=verify-full to verify it, or sslmode=no-verify to remove this warning',
    );
  const cert = parameters.sslcert || variable('PGSSLCERT', fileProblem);
  const key = parameters.sslkey || variable('PGSSLKEY', fileProblem);
  return { mode, source, rootCert, cert, key, negotiation: parameters.sslnegotiation, warnings };
}

/**
 * Several settings select `verify-full` although psql would verify less. They have that meaning in pg, and a URL
 * that an application shares with the relay must not lose its verification.
 */
function selectMode(parameters: Values, PGSSLMODE?: string, rootCert?: string): { mode: string; source: string } {
  const verifying = (source: string) => ({ mode: 'verify-full', source });
  const { sslmode, ssl, uselibpqcompat } = parameters;
  const isDirect = parameters.sslnegotiation === 'direct';
  if ((sslmode === 'require' || sslmode === 'verify-ca') && uselibpqcompat && uselibpqcompat !== 'true')
    return verifying('uselibpqcompat');
  // psql refuses these modes with direct TLS.
  if (isDirect && ['allow', 'prefer'].includes(sslmode ?? ssl ?? '')) return verifying('sslnegotiation');
  if (sslmode !== undefined) return { mode: sslmode, source: 'sslmode' };
  const file = ['sslrootcert', 'sslcert', 'sslkey'].find((name) => parameters[name]);
  if (file !== undefined) return verifying(file);
  if (ssl) return { mode: SSL_FLAGS.get(ssl) ?? ssl, source: 'ssl' };
  if (isDirect) return verifying('sslnegotiation');
  if (!PGSSLMODE) return rootCert === SYSTEM ? verifying('PGSSLROOTCERT') : { mode: 'prefer', source: 'sslmode' };
  if (
    PGSSLMODE === 'prefer' ||
    (['require', 'verify-ca'].includes(PGSSLMODE) && (rootCert === undefined || rootCert === SYSTEM))
  )
    return verifying('PGSSLMODE');
  return { mode: PGSSLMODE, source: 'PGSSLMODE' };
}

export const isTlsOptional = ({ mode }: TlsSettings): boolean => mode === 'allow' || mode === 'prefer';

/** Reads the files on every call, so that a new connection uses renewed certificates. */
export function tlsOptions({ mode, rootCert, cert, key }: TlsSettings): ConnectionOptions | false {
  if (mode === 'disable') return false;
  const read = (file?: string): string | undefined => file && readFileSync(file, 'utf8');
  const options = { ca: rootCert === SYSTEM ? systemAuthorities() : read(rootCert), cert: read(cert), key: read(key) };
  // Node.js would trust its own authorities instead.
  if (options.ca === '') throw new Error(`the root certificate file ${rootCert} is empty`);
  if (mode === 'verify-full') return options;
  if (mode === 'verify-ca' || (mode === 'require' && rootCert !== undefined))
    return { ...options, checkServerIdentity: () => undefined };
  return { ...options, rejectUnauthorized: false };
}

/** Returns the system's certificate authorities. If there are none, it returns undefined, which selects those of Node.js. */
function systemAuthorities(): string[] | undefined {
  const certificates = tls.getCACertificates('system');
  return certificates.length > 0 ? certificates : undefined;
}

export const serverHasNoTls = ({ message }: Error): boolean => message.includes('does not support SSL');

/** Returns the URL parameter that solves a connection error, or null if the TLS settings are not its cause. */
export function tlsAdvice(error: NodeJS.ErrnoException, { source, rootCert }: TlsSettings): string | null {
  if (serverHasNoTls(error)) return `${source} requires TLS; to connect without it, set sslmode=disable in the URL`;
  if (error.code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return 'connect to a host that the certificate names, or set sslmode=verify-ca and sslrootcert=FILE in the URL';
  if (!/SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)/.test(error.code ?? '')) return null;
  const advice = "set sslrootcert=FILE in the URL to your provider's root certificate";
  if (rootCert !== undefined) return `no authority in "${rootCert}" has signed the server's certificate; ${advice}`;
  return `${source} makes the relay verify the server; ${advice}, or sslmode=require to encrypt without verification`;
}
