/**
 * Simulated DNS for seeds. Without DNS faults, each seed is an address and resolves to itself. With them, all nodes use
 * one DNS name, and responses vary by node and over time: they may be delayed, stale, partial or missing. Responses are
 * accurate once the faults stop.
 */
import type { Resolution, Resolver } from '../../core/ports.js';
import type { SeededRandom } from './random.js';
import type { Host, VirtualTime } from './time.js';

/** The cluster's DNS name. */
const MESH = 'mesh:6788';
const LATEST_MS = 10_000;
const SLOWEST_MS = 4000;

/** Records that a process started or exited at an address. */
interface Entry {
  readonly at: number;
  readonly address: string;
  readonly runs: boolean;
}

/** The errors in the responses to one node. */
interface Distortion {
  /** The age of the returned records. */
  readonly lateMs: number;
  /** The probability that each address is included. */
  readonly share: number;
  /** The fraction of queries that fail with ENOTFOUND. */
  readonly fails: number;
  readonly delayMs: number;
}

export class NameService {
  private readonly entries: Entry[] = [];
  private readonly distortions = new Map<Host, Distortion>();
  private isAccurate = false;
  /** Lets a test script the response for the node at address `asker`. */
  override: ((requester: string) => Resolution) | null = null;

  constructor(
    private readonly time: VirtualTime,
    private readonly random: SeededRandom,
    /** If true, nodes use the DNS name as their seed instead of each other's addresses. */
    private readonly isUsed: boolean,
  ) {}

  /** Returns the seeds to configure: the DNS name if it is in use, otherwise `addresses`. */
  seeds(addresses: readonly string[]): readonly string[] {
    return this.isUsed ? [MESH] : addresses;
  }

  began(address: string): void {
    this.entries.push({ at: this.time.now, address, runs: true });
  }
  ended(address: string): void {
    this.entries.push({ at: this.time.now, address, runs: false });
  }

  /** Draws new response errors for every node. */
  change(): void {
    this.distortions.clear();
  }

  /** Makes every seed resolve to all running nodes from now on. */
  stopFaults(): void {
    this.isAccurate = true;
  }

  of(host: Host, requester: string): Resolver {
    return {
      resolve: (seed, done) => {
        if (this.override !== null && !this.isAccurate) return done(this.override(requester));
        if (!this.isUsed && !this.isAccurate) return done({ ok: true, addresses: [seed] });
        const { delayMs } = this.distortionOf(host);
        this.time.at(this.time.now + delayMs, host, () => done(this.answer(host)));
      },
    };
  }

  private answer(host: Host): Resolution {
    const { lateMs, share, fails } = this.distortionOf(host);
    if (this.random.chance(fails)) return { ok: false, why: 'ENOTFOUND' };
    const addresses = this.runningAt(this.time.now - lateMs).filter(() => this.random.chance(share));
    return addresses.length > 0 ? { ok: true, addresses } : { ok: false, why: 'ENODATA' };
  }

  private runningAt(moment: number): string[] {
    const running = new Set<string>();
    for (const { at, address, runs } of this.entries) {
      if (at > moment) break;
      if (runs) running.add(address);
      else running.delete(address);
    }
    return [...running];
  }

  private distortionOf(host: Host): Distortion {
    if (this.isAccurate) return { lateMs: 0, share: 1, fails: 0, delayMs: 1 };
    let distortion = this.distortions.get(host);
    if (distortion === undefined) {
      const { random } = this;
      distortion = {
        lateMs: random.chance(0.5) ? random.between(0, LATEST_MS) : 0,
        share: random.chance(0.5) ? random.between(0.2, 1) : 1,
        fails: random.chance(0.3) ? random.between(0.2, 1) : 0,
        delayMs: random.chance(0.3) ? random.logUniform(10, SLOWEST_MS) : 1,
      };
      this.distortions.set(host, distortion);
    }
    return distortion;
  }
}
