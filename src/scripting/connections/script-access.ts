/** Connects a script to its listener's access policy, and records which security settings each version of the script uses. */

import type { ClientAccess } from '../../access/client-access.js';
import { checkEnforcement, type ScriptUsage } from '../../access/enforcement.js';
import type { ListenerOptions } from '../../access/listener-options.js';
import { withoutComments } from '../../access/lua-source.js';
import { isCustomScript } from '../../access/released-scripts.js';
import { identityClaimsOf, readClaims } from '../../access/token-verifier.js';
import type { ServerConfig } from '../../config/schema.js';
import type { Log } from '../../core/ports.js';
import { Rejected } from '../../jwt/verification-key.js';
import type { ScriptConnection } from '../host.js';
import type { ScriptLogins } from './script-logins.js';

export class ScriptAccess {
  /** The sources and access settings that the running version uses. */
  usage: ScriptUsage = { sources: new Map(), optionsRead: new Set(), usesAccessModule: false, callbacks: [] };
  /** True if the script or one of its modules differs from the bundled ones. */
  isCustom = true;
  /** Collects the access settings that a version uses while it loads. Null at all other times. */
  loading: { readonly optionsRead: Set<string>; usesAccessModule: boolean } | null = null;
  /** Tells the script that a subscription has ended because a renewed token does not allow its channel. */
  onForbidden: (clientId: string, channel: string) => void = () => {};
  /** True if the running version uses `conn:claims`. */
  callsClaims = false;
  /** The Origin headers of WebSocket clients on a loopback listener, for scripts that do not call `access.handshake`. */
  readonly origins = new WeakMap<ScriptConnection, string>();

  constructor(
    readonly listener: ClientAccess,
    readonly logins: ScriptLogins,
    readonly protocol: ServerConfig['protocol'],
    private readonly log: Log,
  ) {}

  beginLoad(): void {
    this.loading = { optionsRead: new Set(), usesAccessModule: false };
  }

  /**
   * Finishes a load and returns the reason to reject the version, or null. `version` is null if it failed to load.
   */
  endLoad(version: Pick<ScriptUsage, 'sources' | 'callbacks'> | null): string | null {
    const { loading } = this;
    this.loading = null;
    if (loading === null || version === null) return null;
    const usage = { ...loading, ...version };
    const { errors, warnings } = checkEnforcement(this.protocol, this.listener.options, usage);
    if (errors.length > 0) return errors[0];
    for (const warning of warnings) this.log.warn(warning);
    this.usage = usage;
    this.isCustom = isCustomScript(usage);
    this.callsClaims = [...usage.sources.values()].some((text) => /:\s*claims\s*\(/.test(withoutComments(text)));
    return null;
  }

  /** Applies revocations to a token that the script verified with its own key. `claims` is the token's JSON payload. */
  checkOwnToken(claims: Buffer, connection: ScriptConnection | null): Rejected | null {
    const token = readClaims(claims, identityClaimsOf(this.listener.options));
    // A script may verify tokens that name no user.
    return token instanceof Rejected ? null : this.logins.checkToken(token, connection);
  }

  /** Returns why the running version cannot enforce `options`, or null. */
  problemWith(options: ListenerOptions): string | null {
    return checkEnforcement(this.protocol, options, this.usage).errors[0] ?? null;
  }
}
