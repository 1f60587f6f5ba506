/** The certificates that clients, back ends and peers are shown: which of their files have changed, and when they end, so that the log can say so. */
import { createHash, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Config } from '../config/schema.js';
import type { Log } from '../core/ports.js';

interface Seen {
  readonly hash: string;
  /** Milliseconds since 1970. */
  readonly endsAt: number;
}

/** A warning comes so long before a certificate ends: enough to renew it by hand, and later than programs renew theirs. */
const SOON_MS = 7 * 86_400_000;

export class CertificateMonitor {
  private seen: ReadonlyMap<string, Seen>;

  constructor(private readonly config: Config) {
    this.seen = this.read();
  }

  /** Files whose certificate has changed since the last call, without that for peers, of which the links tell. */
  changed(): string[] {
    const before = this.seen;
    this.seen = this.read();
    const { cert } = this.config.cluster.tls;
    return [...this.seen.keys()].filter(
      (file) => file !== cert && before.get(file)?.hash !== this.seen.get(file)?.hash,
    );
  }

  /** Seconds until each of those in use ends, by file; below 0 when it has. */
  ends(): ReadonlyMap<string, number> {
    return new Map([...this.seen].map(([file, { endsAt }]) => [file, Math.round((endsAt - Date.now()) / 1000)]));
  }

  /** A certificate that has ended refuses everybody, and the node itself notices nothing. */
  tellEnds(log: Pick<Log, 'warn' | 'error'>): void {
    for (const [cert, { endsAt }] of this.seen) {
      const fields = {
        event: 'certificate_ends' as const,
        cert,
        at: new Date(endsAt).toISOString(),
      };
      if (endsAt <= Date.now()) log.error('a certificate has ended', fields);
      else if (endsAt - Date.now() < SOON_MS) log.warn('a certificate ends soon', fields);
    }
  }

  private read(): ReadonlyMap<string, Seen> {
    const { api, servers, cluster } = this.config;
    const files = [api, ...servers, cluster].map(({ tls }) => tls.cert).filter((file) => file !== '');
    return new Map([...new Set(files)].flatMap((file) => seenOf(file)));
  }
}

/** Nothing for a file that is not there or no certificate: whoever needs it says so. */
function seenOf(file: string): [string, Seen][] {
  try {
    const text = readFileSync(file);
    const endsAt = Date.parse(new X509Certificate(text).validTo);
    return [[file, { hash: createHash('sha256').update(text).digest('hex'), endsAt }]];
  } catch {
    return [];
  }
}
