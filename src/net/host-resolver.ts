/**
 * Resolves the host names of all outgoing connections with the system resolver, so that the hosts file, search domains
 * and name service modules apply.
 *
 * libuv runs only two lookups at a time for the whole process, and a lookup cannot be cancelled. If a name server does
 * not respond, the lookup holds its thread for ten seconds or more. Three rules keep such a name from delaying others:
 *
 * - Concurrent lookups of one name share a thread.
 * - Names whose last lookup timed out take turns on a single thread.
 * - If a lookup is slow or has no thread, connections use the addresses from the name's previous lookup. Otherwise, one
 *   lost packet would delay every connection that shares the lookup.
 */
import dns, { type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';
import { hasAddrconfigHint } from '../runtime/platform.js';

/** libuv uses at most half of its pool for lookups, and the pool has four threads by default. */
const THREADS = Math.max(1, Math.ceil((Number(process.env.UV_THREADPOOL_SIZE) || 4) / 2));
/** A lookup that fails after this long has timed out. It is the shortest timeout that resolv.conf allows, less a margin. */
const TIMED_OUT_MS = 900;
/** A connection uses the previous addresses once a lookup has taken this much longer than the previous one. */
const FALLBACK_AFTER_MS = 250;
const MAX_FALLBACK_AGE_MS = 3_600_000;
/**
 * The same limit for the connection that starts a lookup. It is lower, so that a name which is rarely used gets its
 * current addresses even from a name server that is always slow.
 */
const MAX_FIRST_FALLBACK_AGE_MS = 30_000;
/** A queued lookup is dropped if it has not been requested for this long, because its callers have timed out. */
const MAX_QUEUED_MS = 60_000;
/** Limits both the queue and the remembered results, because a script can request any name. */
const MAX_NAMES = 10_000;

/** The `getaddrinfo` flags that `net.connect` uses. */
const CONNECT_HINTS = hasAddrconfigHint ? dns.ADDRCONFIG : 0;

export type SystemLookup = (name: string, hints: number) => Promise<LookupAddress[]>;

const systemLookup: SystemLookup = (name, hints) =>
  new Promise((resolve, reject) => {
    dns.lookup(name, { all: true, hints }, (error, addresses) => (error ? reject(error) : resolve(addresses)));
  });

interface Lookup {
  readonly name: string;
  readonly hints: number;
  readonly result: Promise<LookupAddress[]>;
  readonly resolve: (addresses: LookupAddress[]) => void;
  readonly reject: (error: unknown) => void;
  requestedAt: number;
}

interface Resolved {
  readonly addresses: LookupAddress[];
  readonly at: number;
  /**
   * The duration of the lookup, which is used to estimate the next one. It is 0 if the lookup was so slow that the
   * system resolver probably had to resend its query.
   */
  readonly usualMs: number;
}

export class HostResolver {
  /** All collections use the key from `keyOf`. */
  private readonly queued = new Map<string, Lookup>();
  private readonly running = new Map<string, Lookup>();
  private readonly previous = new Map<string, Resolved>();
  private readonly timedOut = new Set<string>();

  constructor(
    private readonly find: SystemLookup = systemLookup,
    private readonly now: () => number = () => performance.now(),
  ) {}

  /** Returns the current addresses of a name. By default, it omits the address families that this host lacks. */
  resolve(name: string, { hints = CONNECT_HINTS } = {}): Promise<LookupAddress[]> {
    const key = keyOf(name, hints);
    let lookup = this.running.get(key) ?? this.queued.get(key);
    if (lookup === undefined) {
      if (this.queued.size >= MAX_NAMES) return Promise.reject(overloadError(name));
      lookup = newLookup(name, hints);
      this.queued.set(key, lookup);
    }
    lookup.requestedAt = this.now();
    this.startQueued();
    return lookup.result;
  }

  /** Like `resolve`, but returns the previous addresses if the lookup is slow or cannot start. */
  resolveForConnection(name: string, { hints = CONNECT_HINTS } = {}): Promise<LookupAddress[]> {
    const key = keyOf(name, hints);
    const wasRunning = this.running.has(key);
    const result = this.resolve(name, { hints });
    const maxAge = wasRunning || this.queued.has(key) ? MAX_FALLBACK_AGE_MS : MAX_FIRST_FALLBACK_AGE_MS;
    const previous = this.previous.get(key);
    if (previous === undefined || this.now() - previous.at > maxAge) return result;
    const waitMs = FALLBACK_AFTER_MS + (this.queued.has(key) ? 0 : previous.usualMs);
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => resolve(previous.addresses), waitMs);
      result.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  /** The `lookup` option for `net.connect`, `tls.connect` and HTTP agents. */
  readonly lookup: LookupFunction = (name, { all }, done) => {
    // `done` runs outside the promise, so that an exception in it is not turned into a rejection.
    this.resolveForConnection(name).then(
      (addresses) => {
        if (all) process.nextTick(done, null, addresses);
        else process.nextTick(done, null, addresses[0].address, addresses[0].family);
      },
      (error) => process.nextTick(done, error),
    );
  };

  private startQueued(): void {
    if (this.running.size >= THREADS) return;
    for (const [key, lookup] of this.queued) {
      if (this.now() - lookup.requestedAt > MAX_QUEUED_MS) {
        this.queued.delete(key);
        lookup.reject(overloadError(lookup.name));
      } else if (!this.timedOut.has(key) || ![...this.running.keys()].some((other) => this.timedOut.has(other))) {
        this.queued.delete(key);
        void this.run(key, lookup);
        if (this.running.size >= THREADS) return;
      }
    }
  }

  private async run(key: string, lookup: Lookup): Promise<void> {
    this.running.set(key, lookup);
    const startedAt = this.now();
    try {
      const addresses = await this.find(lookup.name, lookup.hints);
      this.timedOut.delete(key);
      this.previous.delete(key);
      const at = this.now();
      this.previous.set(key, { addresses, at, usualMs: at - startedAt < TIMED_OUT_MS ? at - startedAt : 0 });
      lookup.resolve(addresses);
    } catch (error) {
      if (this.now() - startedAt >= TIMED_OUT_MS) this.timedOut.add(key);
      else this.timedOut.delete(key);
      if ((error as NodeJS.ErrnoException).code === 'ENOTFOUND') this.previous.delete(key);
      lookup.reject(error);
    }
    for (const names of [this.previous, this.timedOut]) {
      const [oldest] = names.keys();
      if (names.size > MAX_NAMES) names.delete(oldest);
    }
    this.running.delete(key);
    this.startQueued();
  }
}

/** The resolver of this process. All nodes in a process share it, as they share libuv's threads. */
export const hostResolver = new HostResolver();

const keyOf = (name: string, hints: number): string => `${hints} ${name.toLowerCase()}`;

function newLookup(name: string, hints: number): Lookup {
  const { promise: result, resolve, reject } = Promise.withResolvers<LookupAddress[]>();
  return { name, hints, result, resolve, reject, requestedAt: 0 };
}

function overloadError(name: string): Error {
  const message = `cannot resolve ${name}, because too many other DNS lookups are waiting for a response`;
  return Object.assign(new Error(message), { code: 'EAI_AGAIN' });
}
