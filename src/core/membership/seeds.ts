/**
 * Where to look for the mesh: the configured seeds, each a host:port whose name may stand for many nodes (a headless service, a
 * Compose service with replicas). Names are looked up for as long as the node lives, because containers move and because two
 * meshes that know nothing of each other meet only through a name that shows both. What became of dialing them is join-gate.ts.
 */
import type { Tuning } from '../mesh-options.js';
import type { Cancel, Clock, Random, Resolution, Resolver } from '../ports.js';

export interface SeedDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly names: Resolver;
  /** How far this node has come: `joining` and `alone` look again soon. */
  state(): 'joining' | 'alone' | 'together';
  /** Addresses that no seed stood for before; perhaps none: then something else about the seeds has changed. */
  found(addresses: readonly string[]): void;
}

/** One configured seed, and what it means as far as this node knows. */
interface Seed {
  readonly text: string;
  /** From the last look-up that had an answer; a name that fails later goes on to mean the same. */
  addresses: readonly string[];
  /** Look-ups that failed in a row, and why the last one did; '' when none has ended. */
  failures: number;
  why: string;
}

export class Seeds {
  private seeds: readonly Seed[] = [];
  private all: readonly string[] = [];
  private readonly timers = new Map<Seed, Cancel>();
  private stopped = false;

  constructor(
    private readonly limits: Pick<Tuning, 'seedsRefusedMs' | 'redialMinMs' | 'redialMaxMs' | 'lookUpMs'>,
    private readonly deps: SeedDeps,
  ) {}

  /** `seeds`: host:port each. */
  start(seeds: readonly string[]): void {
    this.seeds = [...new Set(seeds)].map((text) => ({ text, addresses: [], failures: 0, why: '' }));
    for (const seed of this.seeds) this.lookUp(seed);
  }
  stop(): void {
    this.stopped = true;
    for (const cancel of this.timers.values()) cancel();
  }

  get count(): number {
    return this.seeds.length;
  }
  /** All that they stand for now, each once, in the order of the seeds. */
  addresses(): readonly string[] {
    return this.all;
  }

  /** Seeds of which nobody knows yet what they stand for, and why not, in words. */
  problems(): string[] {
    return this.seeds.filter(({ addresses }) => addresses.length === 0).map(problemOf);
  }

  private lookUp(seed: Seed): void {
    this.timers.delete(seed);
    this.deps.names.resolve(seed.text, (resolution) => {
      if (this.stopped) return;
      this.resolved(seed, resolution);
      this.timers.set(
        seed,
        this.deps.clock.after(this.pauseAfter(seed), () => this.lookUp(seed)),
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
    this.deps.found(this.all.filter((address) => !before.has(address)));
  }

  /** Failed look-ups are repeated with growing pauses; with jitter, so that a thousand nodes do not ask a name server at once. */
  private pauseAfter({ failures }: Seed): number {
    const { seedsRefusedMs, redialMinMs, redialMaxMs, lookUpMs } = this.limits;
    const state = this.deps.state();
    const usual = state === 'joining' ? Math.min(seedsRefusedMs / 2, redialMaxMs) : redialMaxMs;
    let pause = state === 'together' ? lookUpMs : usual;
    if (failures > 0) pause = Math.min(pause, redialMinMs * 2 ** (failures - 1));
    return pause * (0.75 + this.deps.random.fraction() / 2);
  }
}

function problemOf({ text, failures, why }: Seed): string {
  const name = text.slice(0, text.lastIndexOf(':'));
  if (failures === 0) return `seed ${name} is being looked up`;
  return `seed ${name} cannot be resolved (${why}), tried ${failures} ${failures === 1 ? 'time' : 'times'}`;
}
