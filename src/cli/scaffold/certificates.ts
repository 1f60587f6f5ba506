/** Creates a certificate authority and the nodes' certificate with OpenSSL, because Node.js cannot sign certificates. */
import { spawnSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { packagePath } from '../../runtime/package-path.js';
import { CommandError, EXIT } from '../exit.js';
import { createFiles, type Print, SECRET_MODE } from './files.js';

const AUTHORITY_DAYS = '7300';
/** Apple's systems refuse a server certificate with a longer lifetime. */
const NODE_DAYS = '825';
/** The files from which each certificate is made. */
const SOURCES = { 'ca.crt': ['ca.key'], 'node.crt': ['node.key', 'ca.crt'] };

/** Creates the missing ones of ca.key, ca.crt, node.key and node.crt. Deleting node.crt first therefore renews it. */
export function createCertificates(directory: string, print: Print): void {
  const has = (name: string): boolean => existsSync(join(directory, name));
  // Only signing needs ca.key, so the user may keep it elsewhere.
  const existing = (['node.crt', 'ca.crt'] as const).find(has);
  const missing = existing && SOURCES[existing].find((name) => !has(name));
  if (missing !== undefined)
    throw new CommandError(
      EXIT.refused,
      `${join(directory, missing)} is missing, and a new one would not match ${existing}; restore it, or delete ${existing} too`,
    );
  const add = (name: string, make: () => string, mode = SECRET_MODE): void =>
    createFiles(directory, [[name, has(name) ? '' : make(), mode]], print);
  const config = packagePath('templates/openssl.cnf');
  const request = (key: string, name: string, ...options: string[]): string =>
    openssl(directory, ['req', '-new', '-sha256', '-config', config, '-key', key, '-subj', `/CN=${name}`, ...options]);

  if (existing === undefined) add('ca.key', privateKey, 0o600);
  add('ca.crt', () =>
    request('ca.key', 'lumesh cluster', '-x509', '-days', AUTHORITY_DAYS, '-extensions', 'authority'),
  );
  add('node.key', privateKey);
  add('node.crt', () => {
    const issuer = ['-CA', 'ca.crt', '-CAkey', 'ca.key', '-set_serial', `0x${randomBytes(16).toString('hex')}`];
    const content = ['-days', NODE_DAYS, '-extfile', config, '-extensions', 'node'];
    return openssl(directory, ['x509', '-req', '-sha256', ...issuer, ...content], request('node.key', 'lumesh node'));
  });
}

function privateKey(): string {
  return String(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }));
}

function openssl(cwd: string, args: readonly string[], input?: string): string {
  const { error, status, stdout, stderr } = spawnSync('openssl', args, { cwd, input, encoding: 'utf8' });
  if (status === 0) return stdout;
  const isMissing = (error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
  const cause = isMissing
    ? 'openssl is not installed; install it and run this command again'
    : stderr?.trim() || error?.message;
  throw new CommandError(EXIT.refused, `cannot create the certificates: ${cause}`);
}
