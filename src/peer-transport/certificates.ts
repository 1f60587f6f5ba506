/**
 * The certificates of mutual TLS between peers: read from their files, checked, and read again when they change. The
 * authority in `ca` is the mesh's own; whoever has a certificate of it is a peer, from whatever address it comes (the
 * addresses of containers change, so host names are not compared).
 */
import { readFileSync } from 'node:fs';
import type { SecureContext } from 'node:tls';
import type { Log } from '../core/ports.js';
import { MeshError } from '../errors.js';
import { secureContextOf } from '../net/tls.js';
import type { TlsFiles } from './options.js';

/** What node:tls wants to know. */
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

  /** Throws MeshError naming the file when one cannot be read or used. */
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

  /** Takes over changed files; files that do not fit leave the old ones in force, with a line in the log. */
  reload(): void {
    try {
      const pem = read(this.files);
      if (PARTS.every((part) => pem[part].equals(this.currentPem[part]))) return;
      this.currentContext = contextOf(pem, this.files);
      this.currentPem = pem;
    } catch (error) {
      this.log.error('peer certificates not taken over, the old ones stay in force', {
        event: 'certificate_refused',
        error: (error as Error).message,
      });
      return;
    }
    this.log.info('peer certificates reloaded', { event: 'certificate_replaced', cert: this.files.cert });
    for (const fn of this.changed) fn(this.currentPem);
  }
}

/** Null when no TLS is wanted. Throws MeshError when only some of the files are named. */
export function loadCertificates(files: TlsFiles, log: Log): Certificates | null {
  const named = PARTS.filter((part) => files[part] !== '');
  if (named.length === 0) return null;
  const missing = PARTS.filter((part) => files[part] === '').map((part) => `cluster.tls.${part}`);
  if (missing.length > 0) {
    throw new MeshError('invalid_argument', `mutual TLS needs three files; set ${missing.join(' and ')}, too`);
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
