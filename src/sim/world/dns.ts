/**
 * What the seeds of simulated nodes stand for. Where names are no trouble, a seed is an address and stands for itself. Else all
 * nodes have one seed, a name, and what is said of it differs from node to node and changes: it is late, it lacks nodes, it has
 * nodes that are gone, or there is no answer for a while. Once the faults stop it is true.
 */
import type { Resolution, Resolver } from '../../core/ports.js';
import type { SeededRandom } from './random.js';
import type { Host, VirtualTime } from './time.js';

/** The name of the mesh. */
const MESH = 'mesh:6788';
const LATEST_MS = 10_000;
const SLOWEST_MS = 4000;

/** A node began or ended at an address. */
interface Entry {
  readonly at: number;
  readonly address: string;
  readonly runs: boolean;
}

/** How wrong the answers to one asker are. */
interface Distortion {
  /** It sees the mesh as it was so long ago. */
  readonly lateMs: number;
  /** Each address is there with this probability. */
  readonly share: number;
  /** Share of questions that are answered with "no such name". */
  readonly fails: number;
  readonly delayMs: number;
}

export class NameService {
  private readonly entries: Entry[] = [];
  private readonly distortions = new Map<Host, Distortion>();
  private isTrue = false;
  /** What a story says instead, to the node at that address. */
  story: ((asker: string) => Resolution) | null = null;

  constructor(
    private readonly time: VirtualTime,
    private readonly random: SeededRandom,
    /** Nodes have the name for their seed instead of each other's addresses. */
    private readonly isUsed: boolean,
  ) {}

  /** The seeds of a node that would otherwise have these. */
  seeds(addresses: readonly string[]): readonly string[] {
    return this.isUsed ? [MESH] : addresses;
  }

  began(address: string): void {
    this.entries.push({ at: this.time.now, address, runs: true });
  }
  ended(address: string): void {
    this.entries.push({ at: this.time.now, address, runs: false });
  }

  /** What is said from now on is wrong in another way, for each asker in its own. */
  change(): void {
    this.distortions.clear();
  }

  /** From now on every seed stands for all nodes that run. */
  tellTruth(): void {
    this.isTrue = true;
  }

  of(host: Host, asker: string): Resolver {
    return {
      resolve: (seed, done) => {
        if (this.story !== null && !this.isTrue) return done(this.story(asker));
        if (!this.isUsed && !this.isTrue) return done({ ok: true, addresses: [seed] });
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
    if (this.isTrue) return { lateMs: 0, share: 1, fails: 0, delayMs: 1 };
    let distortion = this.distortions.get(host);
    if (distortion === undefined) {
      const { random } = this;
      distortion = {
        lateMs: random.chance(0.5) ? random.between(0, LATEST_MS) : 0,
        share: random.chance(0.5) ? random.between(0.2, 1) : 1,
        fails: random.chance(0.3) ? random.between(0.2, 1) : 0,
        delayMs: random.chance(0.3) ? random.scaled(10, SLOWEST_MS) : 1,
      };
      this.distortions.set(host, distortion);
    }
    return distortion;
  }
}
