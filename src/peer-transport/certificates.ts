/**
 * Loads, validates and reloads the certificates for mutual TLS between peers. `ca` is the cluster's own certificate
 * authority, and any certificate that it issued is accepted. Host names are not verified, because container addresses
 * change.
 */
import { readFileSync } from 'node:fs';
import type { SecureContext } from 'node:tls';
import type { Log } from '../core/ports.js';
import { MeshError } from '../errors.js';
import { secureContextOf } from '../net/tls.js';
import type { TlsFiles } from './options.js';

/** The PEM contents, as options for node:tls. */
export interface Pem {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

const PARTS = ['cert', 'key', 'ca'] as const;

export class Certificates {
  private currentPem: Pem;
  private currentContext: SecureContext;
  private readonly changed = new Set<(pem: Pem) => void>();

  /** Throws a MeshError that names the file if one is unreadable or invalid. */
  constructor(
    private readonly files: TlsFiles,
    private readonly log: Log,
  ) {
    this.currentPem = read(files);
    this.currentContext = contextOf(this.currentPem, files);
  }

  get pem(): Pem {
    return this.currentPem;
  }

  get context(): SecureContext {
    return this.currentContext;
  }

  onChange(fn: (pem: Pem) => void): void {
    this.changed.add(fn);
  }

  /** Reloads the files if they changed. If they are invalid, logs an error and keeps the current certificates. */
  reload(): void {
    try {
      const pem = read(this.files);
      if (PARTS.every((part) => pem[part].equals(this.currentPem[part]))) return;
      this.currentContext = contextOf(pem, this.files);
      this.currentPem = pem;
    } catch (error) {
      this.log.error('cannot reload peer certificates; keeping the current ones', {
        event: 'certificate_refused',
        error: (error as Error).message,
      });
      return;
    }
    this.log.info('peer certificates reloaded', { event: 'certificate_replaced', cert: this.files.cert });
    for (const fn of this.changed) fn(this.currentPem);
  }
}

/** Returns null if TLS is disabled. Throws a MeshError if only some of the files are configured. */
export function loadCertificates(files: TlsFiles, log: Log): Certificates | null {
  const named = PARTS.filter((part) => files[part] !== '');
  if (named.length === 0) return null;
  const missing = PARTS.filter((part) => files[part] === '').map((part) => `cluster.tls.${part}`);
  if (missing.length > 0) {
    throw new MeshError(
      'invalid_argument',
      `mutual TLS requires a certificate, a key and a CA; set ${missing.join(' and ')}`,
    );
  }
  return new Certificates(files, log);
}

function read(files: TlsFiles): Pem {
  const one = (part: (typeof PARTS)[number]) => {
    try {
      return readFileSync(files[part]);
    } catch (error) {
      throw new MeshError('invalid_argument', `cluster.tls.${part}: ${(error as Error).message}`);
    }
  };
  return { cert: one('cert'), key: one('key'), ca: one('ca') };
}

function contextOf(pem: Pem, files: TlsFiles): SecureContext {
  try {
    return secureContextOf({ ...pem, minVersion: 'TLSv1.2' });
  } catch (error) {
    const { cert, key, ca } = files;
    throw new MeshError('invalid_argument', `cluster.tls: ${cert}, ${key} and ${ca}: ${(error as Error).message}`);
  }
}
