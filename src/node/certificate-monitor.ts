/** Monitors the TLS certificates of the client, API and cluster ports for changes and expiry. */
import { createHash, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Config } from '../config/schema.js';
import type { Log } from '../core/ports.js';

interface Seen {
  readonly hash: string;
  /** Expiry as Unix time in milliseconds. */
  readonly endsAt: number;
}

/**
 * The expiry warning starts this long in advance. That leaves time for a manual renewal, and automatic renewals happen
 * earlier.
 */
const SOON_MS = 7 * 86_400_000;

export class CertificateMonitor {
  private seen: ReadonlyMap<string, Seen>;

  constructor(private readonly config: Config) {
    this.seen = this.read();
  }

  /**
   * Returns the certificate files that changed since the last call. The cluster certificate is excluded, because the
   * peer transport logs its changes.
   */
  changed(): string[] {
    const before = this.seen;
    this.seen = this.read();
    const { cert } = this.config.cluster.tls;
    return [...this.seen.keys()].filter(
      (file) => file !== cert && before.get(file)?.hash !== this.seen.get(file)?.hash,
    );
  }

  /** Returns the seconds until each certificate expires, by file. The value is negative after expiry. */
  ends(): ReadonlyMap<string, number> {
    return new Map([...this.seen].map(([file, { endsAt }]) => [file, Math.round((endsAt - Date.now()) / 1000)]));
  }

  /**
   * Logs certificates that have expired or expire soon. Clients reject an expired certificate without any error on the
   * node.
   */
  tellEnds(log: Pick<Log, 'warn' | 'error'>): void {
    for (const [cert, { endsAt }] of this.seen) {
      const fields = {
        event: 'certificate_ends' as const,
        cert,
        at: new Date(endsAt).toISOString(),
      };
      if (endsAt <= Date.now()) log.error('TLS certificate has expired', fields);
      else if (endsAt - Date.now() < SOON_MS) log.warn('TLS certificate expires soon', fields);
    }
  }

  private read(): ReadonlyMap<string, Seen> {
    const { api, servers, cluster } = this.config;
    const files = [api, ...servers, cluster].map(({ tls }) => tls.cert).filter((file) => file !== '');
    return new Map([...new Set(files)].flatMap((file) => seenOf(file)));
  }
}

/**
 * Reads a certificate's hash and expiry. Returns no entry for a missing or invalid file, which the listener reports.
 */
function seenOf(file: string): [string, Seen][] {
  try {
    const text = readFileSync(file);
    const endsAt = Date.parse(new X509Certificate(text).validTo);
    return [[file, { hash: createHash('sha256').update(text).digest('hex'), endsAt }]];
  } catch {
    return [];
  }
}
