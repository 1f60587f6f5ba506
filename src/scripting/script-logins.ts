/**
 * Tracks who the connections of one script are logged in as. It applies token revocations and the limit on each user's
 * connections, both to the script's own protocol and to an adapter's.
 */
import { RevocationList } from '../access/revocation-list.js';
import type { VerifiedToken } from '../access/token-verifier.js';
import { UserConnections } from '../access/user-connections.js';
import { recordDrop } from '../core/drop-reasons.js';
import { Rejected } from '../jwt/verification-key.js';
import type { ConnectionState } from './connection-state.js';
import type { ScriptConnection, ScriptHost } from './host.js';

interface Login {
  /** The user that the connection's token names. The script may have given the connection another user ID. */
  tokenUser: string;
  /** The user whose limit the connection counts toward, or empty. */
  countedUser: string;
  /** The Unix time in milliseconds at which the token was issued or, without a token, the user was set. */
  since: number;
}

export interface LoginSettings {
  /** The close code with which this protocol reports an expired token, so that clients ask for a new one. */
  readonly expiredCode: number;
  /** False if the listener ignores the `clients` section. Revocations apply regardless. */
  readonly isLimited: boolean;
}

const REVOKED = 'the token was revoked';
const TOO_MANY_CONNECTIONS = 4429;
/** An `iat` further in the future counts as missing. Otherwise a token with `iat` in milliseconds could not be revoked. */
const MAX_CLOCK_SKEW_MS = 60_000;

/** Returns the Unix time in milliseconds at which a token was issued, or 0 if it is unknown. */
function issuedAt({ claims: { iat } }: VerifiedToken): number {
  return typeof iat === 'number' && iat * 1000 <= Date.now() + MAX_CLOCK_SKEW_MS ? iat * 1000 : 0;
}

export class ScriptLogins {
  private readonly logins = new Map<ConnectionState, Login>();
  private readonly revocations: RevocationList;
  private readonly users: UserConnections;

  constructor(
    private readonly host: Pick<ScriptHost, 'log' | 'meter' | 'revocations' | 'userConnections'>,
    private readonly settings: LoginSettings,
  ) {
    this.revocations = host.revocations ?? new RevocationList();
    this.users = (settings.isLimited ? host.userConnections : undefined) ?? new UserConnections();
  }

  /** Returns the rejection if the token is revoked. Otherwise records it as the token of `connection`, if one is given. */
  checkToken(token: VerifiedToken, connection: ScriptConnection | null): Rejected | null {
    const time = issuedAt(token);
    if (this.revocations.covers(token.user, time))
      return new Rejected(
        time === 0 ? `${REVOKED}; a new token needs a valid iat claim` : REVOKED,
        'revoked',
        token.user,
      );
    const login = token.user === '' || connection === null ? undefined : this.loginOf(connection);
    // The issuer's clock may be ahead, but the token cannot be newer than its first use.
    if (login !== undefined) Object.assign(login, { tokenUser: token.user, since: Math.min(time, Date.now()) });
    return null;
  }

  /** Counts the connection toward the user's limit, in place of its previous user. Returns the reason for a refusal, or null. */
  admit(connection: ScriptConnection, user: string): string | null {
    if (user === '' && !this.logins.has(connection.scriptState as ConnectionState)) return null;
    const login = this.loginOf(connection);
    if (login === undefined || login.countedUser === user) return null;
    if (user !== '' && !this.users.add(user)) {
      recordDrop(this.host, 'user_connection_limit', { user, address: connection.remoteAddress });
      const text = `too many connections: the limit is ${this.users.limit()} for each user`;
      connection.refused({ action: 'connect', reason: 'limit', user, text });
      return text;
    }
    this.users.remove(login.countedUser);
    login.countedUser = user;
    if (login.tokenUser === '') login.since = Date.now();
    return null;
  }

  /** Like `admit`, but closes a refused connection, because a script may ignore the result. */
  admitOrClose(connection: ScriptConnection, user: string): string | null {
    const refusal = this.admit(connection, user);
    if (refusal !== null) close(connection.scriptState as ConnectionState, TOO_MANY_CONNECTIONS, refusal);
    return refusal;
  }

  /** Forgets a connection that has closed or was never opened. */
  release(state: ConnectionState): void {
    const login = this.logins.get(state);
    if (login === undefined) return;
    this.logins.delete(state);
    this.users.remove(login.countedUser);
  }

  /** Closes the connections that the revocations of `users` cover. Returns the revoked user of each closed connection. */
  closeRevoked(users: ReadonlySet<string>): string[] {
    const closed: string[] = [];
    const isRevoked = (user: string, since: number): boolean => users.has(user) && this.revocations.covers(user, since);
    for (const [state, { tokenUser, countedUser, since }] of this.logins) {
      const user = isRevoked(tokenUser, since) ? tokenUser : isRevoked(countedUser, since) ? countedUser : null;
      if (user === null || state.connection.isClosing) continue;
      close(state, this.settings.expiredCode, REVOKED);
      closed.push(user);
    }
    return closed;
  }

  /** Returns undefined if the connection has closed, because nothing would release its entry. */
  private loginOf(connection: ScriptConnection): Login | undefined {
    const state = connection.scriptState as ConnectionState;
    if (state.closed) return undefined;
    const login = this.logins.get(state) ?? { tokenUser: '', countedUser: '', since: 0 };
    this.logins.set(state, login);
    return login;
  }
}

function close(state: ConnectionState, code: number, reason: string): void {
  // A client whose on_handshake is still running must be accepted before it can be closed.
  state.acceptEarly?.();
  state.connection.close(code, reason);
}
