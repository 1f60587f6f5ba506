/**
 * Resolves the configured seeds. Each is a host:port whose name may resolve to many nodes, as with a headless service
 * or a replicated Compose service. Resolution repeats for the lifetime of the node, because containers move and because
 * two separate meshes can find each other only through a shared name. join-gate.ts tracks the dial results.
 */

import type { Tuning } from '../mesh-options.js';
import type { Cancel, Clock, Random, Resolution, Resolver } from '../ports.js';
import { exponentialBackoff } from '../util/backoff.js';

/** A node is `searching` if it is ready but has lost the nodes that store its data. */
export type SeedState = 'joining' | 'searching' | 'alone' | 'together';

export interface SeedDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly names: Resolver;
  /** Returns this node's state. Seeds are resolved most often while it is `joining` or `searching`. */
  state(): SeedState;
  /** Called after each lookup with the new addresses, which may be none, and with all addresses of that seed. */
  found(added: readonly string[], all: readonly string[]): void;
}

/** A configured seed and its resolution state. */
interface Seed {
  readonly text: string;
  /** The result of the last successful lookup. A failed lookup does not clear it. */
  addresses: readonly string[];
  /** The number of consecutive failed lookups. */
  failures: number;
  /** The cause of the last failed lookup. */
  why: string;
}

export class Seeds {
  private seeds: readonly Seed[] = [];
  private all: readonly string[] = [];
  private readonly timers = new Map<Seed, Cancel>();
  private stopped = false;
  private wasSearching = false;

  constructor(
    private readonly limits: Pick<Tuning, 'seedsRefusedMs' | 'redialMinMs' | 'redialMaxMs' | 'lookUpMs'>,
    private readonly deps: SeedDeps,
  ) {}

  /** Starts resolving the seeds, each given as host:port. */
  start(seeds: readonly string[]): void {
    this.seeds = [...new Set(seeds)].map((text) => ({ text, addresses: [], failures: 0, why: '' }));
    for (const seed of this.seeds) this.lookUp(seed);
  }
  stop(): void {
    this.stopped = true;
    for (const cancel of this.timers.values()) cancel();
  }

  /** Resolves the seeds immediately if this node has begun to search. */
  stateChanged(): void {
    const { wasSearching } = this;
    this.wasSearching = this.deps.state() === 'searching';
    if (this.stopped || wasSearching || !this.wasSearching) return;
    for (const [seed, cancel] of [...this.timers]) {
      cancel();
      this.lookUp(seed);
    }
  }

  get count(): number {
    return this.seeds.length;
  }
  /** Returns the distinct resolved addresses in seed order. */
  addresses(): readonly string[] {
    return this.all;
  }

  /** Returns a description of each seed that has not resolved yet. */
  problems(): string[] {
    return this.seeds.filter(({ addresses }) => addresses.length === 0).map(describeUnresolved);
  }

  private lookUp(seed: Seed): void {
    this.timers.delete(seed);
    this.deps.names.resolve(seed.text, (resolution) => {
      if (this.stopped) return;
      this.resolved(seed, resolution);
      this.timers.set(
        seed,
        this.deps.clock.after(this.lookupDelay(seed), () => this.lookUp(seed)),
      );
    });
  }

  private resolved(seed: Seed, resolution: Resolution): void {
    if (resolution.ok) {
      seed.failures = 0;
      seed.addresses = resolution.addresses;
    } else {
      seed.failures++;
      seed.why = resolution.why;
    }
    const before = new Set(this.all);
    this.all = [...new Set(this.seeds.flatMap(({ addresses }) => addresses))];
    this.deps.found(
      this.all.filter((address) => !before.has(address)),
      seed.addresses,
    );
  }

  /**
   * Returns the delay before the next lookup. Failures back off exponentially, and jitter spreads the load on the DNS
   * server.
   */
  private lookupDelay({ failures }: Seed): number {
    const { seedsRefusedMs, redialMinMs, redialMaxMs, lookUpMs } = this.limits;
    const state = this.deps.state();
    if (state !== 'searching') this.wasSearching = false;
    const usual =
      state === 'joining' || state === 'searching' ? Math.min(seedsRefusedMs / 2, redialMaxMs) : redialMaxMs;
    let delay = state === 'together' ? lookUpMs : usual;
    if (failures > 0) delay = exponentialBackoff(failures, redialMinMs, delay);
    return delay * (0.75 + this.deps.random.fraction() / 2);
  }
}

function describeUnresolved({ text, failures, why }: Seed): string {
  const name = text.slice(0, text.lastIndexOf(':'));
  if (failures === 0) return `seed ${name} is being resolved`;
  return `seed ${name} cannot be resolved (${why}), tried ${failures} ${failures === 1 ? 'time' : 'times'}`;
}
