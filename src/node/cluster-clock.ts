/**
 * Compares this node's wall clock with those of the other members. The readings of the others advance with the local
 * monotonic clock, so a step of the local wall clock is noticed immediately, without a request.
 */
import { TOLERANCE_MS } from '../core/history/durable/disk/retention-clock.js';
import type { MeshCluster } from '../core/mesh/mesh-cluster.js';
import { jsonCodec, NO_BODY, type PeerRequest } from '../core/peers/request.js';
import type { Log } from '../core/ports.js';

const REFRESH_MS = 10_000;
/** The interval between requests while no majority agrees on the time. */
const RETRY_MS = 1000;
/** A slower response is ignored, because it does not show when the clock was read. */
const MAX_ROUND_TRIP_MS = 10_000;

interface LocalClocks {
  wall(): number;
  monotonic(): number;
}

const SYSTEM: LocalClocks = { wall: () => Date.now(), monotonic: () => performance.now() };
const TIME = jsonCodec((value) => (typeof value === 'number' ? value : undefined));

export class ClusterClock {
  private readonly request: PeerRequest<null, number>;
  /** The wall clock of each other member minus the local monotonic clock, or null if it is unknown. */
  private offsets = new Map<string, number | null>();
  /** The view that `offsets` lists, and the last view whose members have been asked. */
  private digest = '';
  private askedDigest = '';
  private askedAt = Number.NEGATIVE_INFINITY;
  /** The callers that wait for the requests in progress, or null if there are no such requests. */
  private waiting: (() => void)[] | null = null;
  private isWrong = false;

  constructor(
    private readonly cluster: Pick<MeshCluster, 'defineRequest' | 'digest' | 'members'>,
    private readonly log: Log,
    private readonly clocks = SYSTEM,
  ) {
    const type = { op: 'wall-clock.read', request: NO_BODY, response: TIME };
    this.request = cluster.defineRequest(type, (_, respond) => respond(clocks.wall()));
  }

  /** Returns how far this node's clock is ahead of the majority's. It is 0 if they agree, or if there is no majority. */
  errorMs(): number {
    return this.compare() ?? 0;
  }

  /**
   * Calls `done` once `errorMs` is reliable, which is normally before this method returns. Callers continue in the
   * order of their calls.
   */
  check(done: () => void): void {
    this.updateMembers();
    const errorMs = this.compare();
    // If all clocks have been corrected together, only new readings show that this one is right.
    const mustWait = errorMs === null ? this.askedDigest !== this.digest : errorMs !== 0;
    const isStale = this.clocks.monotonic() - this.askedAt >= (errorMs === 0 ? REFRESH_MS : RETRY_MS);
    if (this.waiting === null) {
      if (mustWait) return this.ask([done]);
      if (isStale) this.ask([]);
    } else if (mustWait || this.waiting.length > 0) return void this.waiting.push(done);
    done();
  }

  private updateMembers(): void {
    const digest = this.cluster.digest();
    if (digest === this.digest) return;
    this.digest = digest;
    this.offsets = new Map(this.cluster.members().map(({ nodeId }) => [nodeId, this.offsets.get(nodeId) ?? null]));
  }

  /** Returns null if no majority of the members agrees on the time. */
  private compare(): number | null {
    // With fewer than three members, the others cannot be a majority.
    if (this.offsets.size < 2) return 0;
    const own = this.clocks.wall() - this.clocks.monotonic();
    const known = [own, ...this.offsets.values()].filter((offset) => offset !== null);
    const hasMajority = (offset: number): boolean =>
      2 * known.filter((other) => Math.abs(other - offset) <= TOLERANCE_MS).length > this.offsets.size + 1;
    if (hasMajority(own)) return 0;
    const median = known.toSorted((a, b) => a - b)[known.length >> 1];
    if (!hasMajority(median)) return null;
    return Math.abs(own - median) <= TOLERANCE_MS ? 0 : own - median;
  }

  /** Reads the other clocks. The callers continue once a majority has confirmed this clock, or all requests have ended. */
  private ask(waiting: (() => void)[]): void {
    const { digest, clocks } = this;
    const askedAt = clocks.monotonic();
    let unanswered = this.offsets.size;
    const finish = (): void => {
      if (this.waiting !== waiting) return;
      this.waiting = null;
      this.askedDigest = digest;
      this.logChange();
      for (const done of waiting) done();
    };
    this.waiting = waiting;
    this.askedAt = askedAt;
    if (unanswered === 0) finish();
    for (const nodeId of [...this.offsets.keys()])
      this.request.send(nodeId, null, (time) => {
        const now = clocks.monotonic();
        if (time !== null && now - askedAt <= MAX_ROUND_TRIP_MS && this.offsets.has(nodeId))
          this.offsets.set(nodeId, time - (askedAt + now) / 2);
        if (--unanswered === 0 || this.compare() === 0) finish();
      });
  }

  private logChange(): void {
    const errorMs = this.errorMs();
    if (this.isWrong === (errorMs !== 0)) return;
    this.isWrong = errorMs !== 0;
    if (!this.isWrong) return this.log.info('this node runs deadlines again');
    const difference = `${Math.round(Math.abs(errorMs) / 1000)} s ${errorMs > 0 ? 'ahead of' : 'behind'}`;
    this.log.warn(`this node runs no deadlines while its clock is ${difference} most other nodes; correct the clock`, {
      event: 'clock_differs',
    });
  }
}
