/**
 * Who may use the API: users, roles and the addresses they may come from. A login is the value of an Authorization header (or of
 * gRPC's `authorization` metadata): HTTP Basic, or `Bearer name:password`, or a key alone (`apikey password`). Passwords are
 * compared in constant time, wrong ones slow guesses at their user from their address down (login-throttle.ts). A login that was right
 * is remembered for its address by its keyed hash: scrypt takes tens of milliseconds, and somebody else's guesses must not hold
 * up who knows the password.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { AccessConfig } from '../../config/schema.js';
import { setBounded } from '../../core/util/bounded-map.js';
import { MeshError } from '../../errors.js';
import { textOfHead } from '../../wire/text-encoding.js';
import { rateLimitKey } from './counted-as.js';
import { LoginThrottle } from './login-throttle.js';
import { verifyScrypt } from './password.js';

export type Role = 'read' | 'write';

/** Who calls. `name` is empty where no users are configured; then everybody who reaches the port may do everything. */
export interface Principal {
  readonly name: string;
  /** Changes with the password and the host pattern: a login is worth nothing after that. */
  readonly credentials: string;
}

export type LoginDone = (error: MeshError | null, caller: Principal) => void;

/** Runs `fn` after so many milliseconds. */
export type Later = (ms: number, fn: () => void) => void;

interface Credentials {
  readonly name: string;
  readonly password: string;
}

type Outcome = 'right' | 'wrong' | 'busy';
type CheckDone = (outcome: Outcome) => void;

interface User extends Principal {
  readonly roles: readonly Role[];
  /** What an address must match; null for any. */
  readonly host: RegExp | null;
  /** Keyed hash of the plain password, or null when only a scrypt hash is known. */
  readonly digest: Buffer | null;
  readonly passwordHash: string;
}

export const ANONYMOUS: Principal = { name: '', credentials: '' };
const MAX_REMEMBERED = 10_000;
/** Of a name that is counted or told; users' own are no longer. */
const MAX_NAME = 128;
/** Different passwords that are checked at once: scrypt runs in the thread pool, and more would starve whatever else uses it. */
const MAX_CHECKS = 64;
/** Of one address: each name is free to fail a few times, and who tries thousands of names must leave room for the others. */
const MAX_CHECKS_OF_ADDRESS = 16;

export class Authenticator {
  private users = new Map<string, User>();
  private metricsNeedLogin = false;
  /** Logins that were right: address, name and keyed hash. */
  private readonly remembered = new Map<string, User>();
  /**
   * Keyed hashes of logins that failed. Repeating one is not a new guess, so it is refused without a delay. Otherwise a client
   * that retries a wrong password would time out instead of seeing the error.
   */
  private rejected = new Map<string, true>();
  private readonly key = randomBytes(32);
  private readonly brake: LoginThrottle;
  /** Who waits for a check that is under way: many connections of one back end often come at once. */
  private readonly checks = new Map<string, CheckDone[]>();

  constructor(
    config: AccessConfig,
    now: () => number,
    private readonly later: Later = (ms, fn) => void setTimeout(fn, ms).unref(),
    /** Told of each login with a wrong name or password. */
    private readonly wrong: (name: string, address: string) => void = () => undefined,
  ) {
    this.brake = new LoginThrottle(now);
    this.reload(config);
  }

  /** Takes over changed users at once, for open connections with their next call. */
  reload(config: AccessConfig): void {
    this.metricsNeedLogin = config.metrics === 'users';
    this.remembered.clear();
    this.rejected = new Map();
    this.users = new Map();
    for (const { username: name, roles, host, password, passwordHash } of config.users) {
      const digest = passwordHash === '' ? this.digest(password) : null;
      const credentials = `${digest?.toString('base64') ?? passwordHash} ${host}`;
      this.users.set(name, { name, credentials, roles, host: hostPattern(host), digest, passwordHash });
    }
  }

  /** No users: no login is asked for. */
  get open(): boolean {
    return this.users.size === 0;
  }

  /** Whether metrics and health are answered without a login. */
  get metricsOpen(): boolean {
    return this.open || !this.metricsNeedLogin;
  }

  /** Why `caller` may not do what needs `role`, null when it may. Asked on every call, so that a reload takes effect at once. */
  refusal(caller: Principal, role: Role): MeshError | null {
    if (this.open) return null;
    const user = this.userOf(caller);
    if (user === undefined) return new MeshError('not_authorised', 'this login is no longer valid');
    return user.roles.includes(role) ? null : new MeshError('forbidden', `user ${user.name} has no role "${role}"`);
  }

  /** The login still counts, since its user has not changed; and has that role, where one is named. */
  isValid(caller: Principal, role?: Role): boolean {
    if (this.open) return true;
    const user = this.userOf(caller);
    return user !== undefined && (role === undefined || user.roles.includes(role));
  }

  private userOf({ name, credentials }: Principal): User | undefined {
    const user = this.users.get(name);
    return user?.credentials === credentials ? user : undefined;
  }

  /** Finds who an Authorization header ("" for none) is, coming from `address`. `done` is called once, perhaps at once. */
  login(header: string, address: string, done: LoginDone): void {
    if (this.open) return done(null, ANONYMOUS);
    const authorization = textOfHead(header);
    const key = /^apikey +(\S.*)$/i.exec(authorization);
    if (key !== null) return this.loginByKey(key[1], address, done);
    const credentials = parseAuthorization(authorization);
    if (credentials === null) {
      return done(new MeshError('not_authorised', 'a login is needed: HTTP Basic, or Bearer name:password'), ANONYMOUS);
    }
    this.loginAs(credentials, address, done);
  }

  /** For who brings a password alone. Of a user whose password is kept as a hash it is `name:password`. */
  loginByKey(key: string, address: string, done: LoginDone): void {
    const digest = this.digest(key);
    let name = '';
    for (const user of this.users.values()) {
      if (user.digest !== null && timingSafeEqual(user.digest, digest)) name = user.name;
    }
    const named = name === '' ? parsePair(key) : null;
    // Guesses at keys are counted together: whose key it would be is not known before one is right.
    this.loginAs(named ?? { name, password: key }, address, done, named?.name ?? '');
  }

  /** The same for who says name and password by another protocol. `counted`: the name under which wrong ones are counted. */
  loginAs({ name, password }: Credentials, address: string, done: LoginDone, counted = name): void {
    if (this.open) return done(null, ANONYMOUS);
    const named = this.users.get(name);
    const user = named === undefined || named.host === null || named.host.test(address) ? named : undefined;
    const digest = this.digest(password);
    const place = `${rateLimitKey(address)} ${counted.slice(0, MAX_NAME)}`;
    const login = `${place} ${digest.toString('base64')}`;
    if (user !== undefined && this.remembered.get(login) === user) return done(null, user);
    // A reload replaces the map, so a check that is still running cannot record an outdated result.
    const rejected = this.rejected;
    const attempt = this.digest(JSON.stringify([address, name, password])).toString('base64');
    const told = (outcome: Outcome): void => {
      if (outcome === 'busy')
        return done(new MeshError('overloaded', 'too many logins are being checked', 1), ANONYMOUS);
      if (outcome === 'right' && user !== undefined && this.users.get(name) === user) {
        this.brake.succeeded(place);
        this.remember(login, user);
        return done(null, user);
      }
      setBounded(rejected, attempt, true, MAX_REMEMBERED);
      this.wrong(name.slice(0, MAX_NAME), address);
      done(new MeshError('not_authorised', `wrong name or password, or not allowed from ${address}`), ANONYMOUS);
    };
    if (rejected.has(attempt)) return told('wrong');
    const delay = this.brake.delayMs(place);
    if (delay === null) {
      const text = `too many wrong logins of ${name.slice(0, MAX_NAME)} from this address`;
      return done(new MeshError('overloaded', text, 10), ANONYMOUS);
    }
    const look = (): void => this.check(user, { name, password }, digest, place, told);
    if (delay === 0) look();
    else this.later(delay, look);
  }

  /**
   * `place`: what a wrong one is counted by. `user` is undefined for a name that nobody has here; it takes as long as a wrong
   * password, so that names cannot be probed.
   */
  private check(
    user: User | undefined,
    { name, password }: Credentials,
    digest: Buffer,
    place: string,
    done: CheckDone,
  ): void {
    if (user !== undefined && user.digest !== null) {
      const right = timingSafeEqual(user.digest, digest);
      if (!right) this.brake.failed(place);
      return done(right ? 'right' : 'wrong');
    }
    const hash = (user ?? this.anyHashedUser())?.passwordHash ?? '';
    const key = `${place} ${name} ${digest.toString('base64')} ${hash}`;
    const others = this.checks.get(key);
    if (others !== undefined) return void others.push(done);
    if (this.checks.size >= MAX_CHECKS || this.checksOf(place) >= MAX_CHECKS_OF_ADDRESS) return done('busy');
    // A guess counts before its outcome is known: else those that come together would all be looked at before the first one counts.
    this.brake.failed(place);
    if (hash === '') return done('wrong');
    const waiting = [done];
    this.checks.set(key, waiting);
    verifyScrypt(password, hash).then((right) => {
      this.checks.delete(key);
      for (const tell of waiting) tell(right ? 'right' : 'wrong');
    });
  }

  /** Checks under way for the address of a place. */
  private checksOf(place: string): number {
    const address = place.slice(0, place.indexOf(' ') + 1);
    return [...this.checks.keys()].filter((key) => key.startsWith(address)).length;
  }

  private anyHashedUser(): User | undefined {
    for (const user of this.users.values()) if (user.passwordHash !== '') return user;
    return undefined;
  }

  private remember(login: string, user: User): void {
    if (this.remembered.size >= MAX_REMEMBERED) this.remembered.clear();
    this.remembered.set(login, user);
  }

  private digest(password: string): Buffer {
    return createHmac('sha256', this.key).update(password).digest();
  }
}

/** What an Authorization header holds; null when it is nothing of ours. */
function parseAuthorization(header: string): Credentials | null {
  const match = /^(basic|bearer) +(\S.*)$/i.exec(header);
  if (match === null) return null;
  const pair = match[1].toLowerCase() === 'basic' ? Buffer.from(match[2], 'base64').toString() : match[2];
  return parsePair(pair);
}

function parsePair(pair: string): Credentials | null {
  const colon = pair.indexOf(':');
  return colon < 1 ? null : { name: pair.slice(0, colon), password: pair.slice(colon + 1) };
}

/** `*` stands for any characters except "."; a lone `*` for every address. */
export function hostPattern(pattern: string): RegExp | null {
  if (pattern === '*' || pattern === '') return null;
  const parts = pattern.split('*').map((part) => part.replace(/[\\^$.+?()[\]{}|/]/g, '\\$&'));
  return new RegExp(`^${parts.join('[^.]*')}$`, 'i');
}
