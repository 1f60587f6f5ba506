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
import { refusalByPeers } from './verify-certificate.js';

/** The PEM contents, as options for node:tls. */
export interface Pem {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

const PARTS = ['cert', 'key', 'ca'] as const;

export class Certificates {
  /** The reason why peers would refuse the files on disk, or null. */
  problem: string | null = null;
  private reloads = 0;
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

  /** Returns the reason why peers would refuse the certificate, or null. */
  async verify(pem = this.currentPem): Promise<string | null> {
    const cause = await refusalByPeers(pem);
    return cause && `other nodes would refuse the certificate in ${this.files.cert}, because ${cause}`;
  }

  /** Logs a problem with the certificate in use. The node still runs, because it may have no peers. */
  async checkCurrent(): Promise<void> {
    this.report(await this.verify());
  }

  /** Reloads the files. If they are invalid, logs an error and keeps the current certificates. */
  async reload(): Promise<void> {
    const reload = ++this.reloads;
    const before = this.currentPem;
    try {
      const pem = read(this.files);
      const isChanged = PARTS.some((part) => !pem[part].equals(before[part]));
      if (!isChanged && this.problem === null) return;
      const context = contextOf(pem, this.files);
      const [problem, formerProblem, withFormerCa] = await Promise.all(
        [pem, before, { ...pem, ca: before.ca }].map((one) => this.verify(one)),
      );
      if (reload !== this.reloads) return;
      // If the current certificate fails too, the peers may trust an authority that this node does not list.
      if (problem !== null && formerProblem === null) return this.refuse(problem);
      this.report(problem);
      if (!isChanged) return;
      if (problem === null && withFormerCa !== null)
        this.log.warn('the new cluster certificate has another authority; add it to cluster.tls.ca on all nodes');
      this.use(pem, context);
    } catch (error) {
      this.refuse((error as Error).message);
    }
  }

  private use(pem: Pem, context: SecureContext): void {
    this.currentPem = pem;
    this.currentContext = context;
    this.log.info('peer certificates reloaded', { event: 'certificate_replaced', cert: this.files.cert });
    for (const fn of this.changed) fn(pem);
  }

  private report(problem: string | null): void {
    if (problem !== null && problem !== this.problem) this.log.error(problem);
    this.problem = problem;
  }

  private refuse(error: string): void {
    const problem = `${error}; the previous certificate stays in use until the node restarts`;
    if (problem === this.problem) return;
    this.problem = problem;
    this.log.error('cannot reload peer certificates; keeping the current ones', {
      event: 'certificate_refused',
      error,
    });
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
