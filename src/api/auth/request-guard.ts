/**
 * What every call passes before it runs, whatever it came by: login, role, rate limits; and what is counted about it. One gate
 * serves all transports of a node.
 */

import type { AccessConfig, ApiConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { TokenBucket } from '../../core/util/token-bucket.js';
import { MeshError } from '../../errors.js';
import { matchesOrigin } from '../../net/origins.js';
import type { Backplane } from '../backplane.js';
import { Authenticator, type Principal, type Role } from './authenticator.js';
import type { ClientAddressResolver } from './client-address.js';
import { rateLimitKey } from './counted-as.js';
import { oneSecond, RateLimit } from './rate-limit.js';

const LOOPBACK = /^(localhost|127(\.[0-9]{1,3}){3}|\[::1\])$/;
/** What no site can give itself: an address, a name that every browser takes for this machine, or nothing (HTTP/1.0). */
const ADDRESS = /^([0-9]{1,3}(\.[0-9]{1,3}){3}|\[[0-9a-f:.%]+\]|localhost|)$/;

/** One line for all wrong logins of so long. */
const WRONG_LOGINS_MS = 1000;

/** The `transport` label of API metrics: `http`, `websocket`, `grpc`, or the name that an adapter chose. */
export type Transport = string;

/** For who is connected to a node that drains, or wants to be. */
export const leaving = (): MeshError => new MeshError('not_ready', 'this node is draining', 1);

export class RequestGuard {
  readonly access: Authenticator;
  /** From drain() on: readiness is false and no new connection is taken. */
  draining = false;
  readonly allowedOrigins: readonly string[];
  private readonly hosts: ReadonlySet<string>;
  /** The one that passed last: it is mostly the same. */
  private lastHost = '';
  private readonly rate: RateLimit;
  /** Calls of this turn, by transport; counting each by itself would cost as much as reading it. */
  private readonly calls: Record<Transport, number> = {};
  private callsWait = false;
  /** Since the last line about them in the log, and when that was. */
  private wrongLogins = 0;
  private wrongToldAt = Number.NEGATIVE_INFINITY;

  constructor(
    readonly limits: ApiConfig,
    access: AccessConfig,
    private readonly backplane: Backplane,
    private readonly now: () => number,
    readonly clients: ClientAddressResolver,
  ) {
    this.access = new Authenticator(access, now, undefined, (user, address) => this.wrongLogin(user, address));
    this.rate = new RateLimit(limits.requestsPerSecond, now);
    this.allowedOrigins = limits.origins;
    this.hosts = new Set(limits.hosts.map((name) => name.toLowerCase()));
  }

  /**
   * Refuses a Host that is no address: a node without logins trusts whoever reaches it, and any site can give itself a name that
   * leads to this machine and then read it as its own (DNS rebinding). A page cannot choose the Host that its browser sends.
   */
  hostRefusal(host: string): MeshError | null {
    if (!this.access.open || host === this.lastHost || this.hosts.has('*')) return null;
    const name = nameOf(host);
    if (!ADDRESS.test(name) && !this.hosts.has(name)) {
      const text = `without users this node answers only to addresses, localhost and what api.hosts lists, not to ${name.slice(0, 200)}`;
      return new MeshError('forbidden', text);
    }
    this.lastHost = host;
    return null;
  }

  /**
   * Refuses what a browser sends for a page of another site: such a page could otherwise publish through the login that the
   * browser remembers, or through a node that trusts its own machine. Most back ends send no Origin; those that do name the host
   * that they call. A bearer is nothing that a browser remembers: who sends one knows it.
   */
  originRefusal(origin: string, host: string, authorization: string): MeshError | null {
    if (origin === '' || matchesOrigin(this.allowedOrigins, origin)) return null;
    const page = /^https?:\/\/([^/]+)$/i.exec(origin);
    if (page !== null && isSameHost(nameOf(page[1]), nameOf(host))) return null;
    if (!this.access.open && /^bearer /i.test(authorization)) return null;
    return new MeshError('forbidden', `pages of ${origin.slice(0, 200)} may not call this API (api.origins)`);
  }

  /** Of a connection's own calls; null: no limit. */
  connectionRate(): TokenBucket | null {
    const perSecond = this.limits.connectionRequestsPerSecond;
    return perSecond === 0 ? null : oneSecond(perSecond, this.now());
  }

  /** Counts a call and says why it may not run; null when it may. `own`: its connection's rate. */
  refusal(
    transport: Transport,
    caller: Principal,
    address: string,
    role: Role,
    own: TokenBucket | null = null,
  ): MeshError | null {
    this.calls[transport] = (this.calls[transport] ?? 0) + 1;
    if (!this.callsWait) this.countLater();
    const forbidden = this.access.refusal(caller, role);
    if (forbidden?.kind === 'forbidden') this.wrongLogin(caller.name, address, forbidden.message);
    if (forbidden !== null) return forbidden;
    const seconds = this.rate.take(caller.name === '' ? rateLimitKey(address) : caller.name);
    if (seconds > 0) return this.tooFast(caller, address, 'requestsPerSecond', seconds);
    const ownSeconds = own?.take(this.now()) ?? 0;
    return ownSeconds === 0 ? null : this.tooFast(caller, address, 'connectionRequestsPerSecond', ownSeconds);
  }

  private tooFast(
    { name }: Principal,
    address: string,
    setting: 'requestsPerSecond' | 'connectionRequestsPerSecond',
    waitSeconds: number,
  ): MeshError {
    recordDrop(this.backplane, 'too_many_calls', { user: name, address, limit: `api.${setting}` });
    return new MeshError(
      'overloaded',
      `more than ${this.limits[setting]} calls per second (api.${setting})`,
      waitSeconds,
    );
  }

  private countLater(): void {
    this.callsWait = true;
    setImmediate(() => {
      this.callsWait = false;
      for (const transport of Object.keys(this.calls)) {
        const calls = this.calls[transport];
        if (calls > 0) this.backplane.meter.count('api_requests_total', calls, transport);
        this.calls[transport] = 0;
      }
    });
  }

  /** A line in the log for who mistyped, and for who guesses: but no more of them than can be read. */
  private wrongLogin(user: string, address: string, why?: string): void {
    this.wrongLogins++;
    if (this.now() - this.wrongToldAt < WRONG_LOGINS_MS) return;
    const fields = { event: 'wrong_login', user, address, logins: this.wrongLogins } as const;
    if (why === undefined) this.backplane.log.warn('wrong login', fields);
    else this.backplane.log.warn('a login may not do what it wanted', { ...fields, why });
    this.wrongToldAt = this.now();
    this.wrongLogins = 0;
  }

  /** Counts an error that a back end was answered with. */
  failed(error: MeshError): void {
    this.backplane.meter.count('api_errors_total', 1, error.kind);
  }

  /** Of all nodes behind this port. */
  notReadyReasons(): readonly string[] {
    const others = this.backplane.machine?.().reasons ?? [];
    return [...this.backplane.notReadyReasons(), ...(this.draining ? ['draining'] : []), ...others];
  }

  /** An exception out of our own code: a bug, answered as such and logged, never passed on. */
  bug(error: unknown): MeshError {
    this.backplane.log.error('a call of the API failed inside', {
      error: error instanceof Error ? (error.stack ?? error.message) : String(error),
    });
    return new MeshError('internal', 'internal error; the log of this node says more');
  }
}

/** A host without its port, in lower case; IPv6 in brackets. */
function nameOf(host: string): string {
  return host.replace(/:[0-9]*$/, '').toLowerCase();
}

/** Whatever the port; all names of this machine's loopback are one. */
function isSameHost(one: string, other: string): boolean {
  return one === other || (LOOPBACK.test(one) && LOOPBACK.test(other));
}
