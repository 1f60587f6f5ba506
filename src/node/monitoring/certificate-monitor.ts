/** Monitors the TLS certificates of the client, API and cluster ports for changes and expiry. */
import { createHash, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Config } from '../../config/schema.js';
import type { Log } from '../../core/ports.js';

interface CertificateInfo {
  readonly hash: string;
  /** Expiry as Unix time in milliseconds. */
  readonly expiresAt: number;
}

/**
 * The expiry warning starts this long in advance. That leaves time for a manual renewal, and automatic renewals happen
 * earlier.
 */
const EXPIRY_WARNING_MS = 7 * 86_400_000;

export class CertificateMonitor {
  private certificates: ReadonlyMap<string, CertificateInfo>;

  constructor(private readonly config: Config) {
    this.certificates = this.read();
  }

  /**
   * Returns the certificate files that changed since the last call. The cluster certificate is excluded, because the
   * peer transport logs its changes.
   */
  changed(): string[] {
    const before = this.certificates;
    this.certificates = this.read();
    const { cert } = this.config.cluster.tls;
    return [...this.certificates.keys()].filter(
      (file) => file !== cert && before.get(file)?.hash !== this.certificates.get(file)?.hash,
    );
  }

  /** Returns the seconds until each certificate expires, by file. The value is negative after expiry. */
  secondsToExpiry(): ReadonlyMap<string, number> {
    return new Map(
      [...this.certificates].map(([file, { expiresAt }]) => [file, Math.round((expiresAt - Date.now()) / 1000)]),
    );
  }

  /**
   * Logs certificates that have expired or expire soon. Clients reject an expired certificate without any error on the
   * node.
   */
  logExpiry(log: Pick<Log, 'warn' | 'error'>): void {
    for (const [cert, { expiresAt }] of this.certificates) {
      const fields = {
        event: 'certificate_ends' as const,
        cert,
        at: new Date(expiresAt).toISOString(),
      };
      if (expiresAt <= Date.now())
        log.error('TLS certificate has expired; replace its file, and the node reloads it', fields);
      else if (expiresAt - Date.now() < EXPIRY_WARNING_MS)
        log.warn('TLS certificate expires soon; replace its file, and the node reloads it', fields);
    }
  }

  private read(): ReadonlyMap<string, CertificateInfo> {
    const { api, servers, cluster } = this.config;
    const files = [api, ...servers, cluster].map(({ tls }) => tls.cert).filter((file) => file !== '');
    return new Map([...new Set(files)].flatMap((file) => readCertificateInfo(file)));
  }
}

/**
 * Reads a certificate's hash and expiry. Returns no entry for a missing or invalid file, which the listener reports.
 */
function readCertificateInfo(file: string): [string, CertificateInfo][] {
  try {
    const text = readFileSync(file);
    const expiresAt = Date.parse(new X509Certificate(text).validTo);
    return [[file, { hash: createHash('sha256').update(text).digest('hex'), expiresAt }]];
  } catch {
    return [];
  }
}
