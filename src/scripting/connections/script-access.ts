/** Connects a script to its listener's access policy, and records which security settings each version of the script uses. */

import type { ClientAccess } from '../../access/client-access.js';
import type { Enforcement, LoginMode, TimerMode } from '../../access/enforcement-mode.js';
import type { ListenerOptions } from '../../access/listener-options.js';
import { withoutComments } from '../../access/lua-source.js';
import { isCustomScript, isDefaultCentrifugeScript, isReleased } from '../../access/released-scripts.js';
import { identityClaimsOf, readClaims } from '../../access/token-verifier.js';
import { findUnenforcedSettings, type ScriptUsage } from '../../access/unenforced-settings.js';
import type { ServerConfig } from '../../config/schema.js';
import type { Log } from '../../core/ports.js';
import { Rejected } from '../../jwt/verification-key.js';
import type { ScriptConnection } from '../host.js';
import type { ScriptLogins } from './script-logins.js';

/** Limits the warnings of one version, because a script may take the action from a client's request. */
const MAX_UNKNOWN_ACTIONS = 10;
/** Limits the warnings about call sites, because `load` can create any number of those. */
const MAX_WARNED_LOCATIONS = 100;

interface LoadingVersion {
  readonly optionsRead: Set<string>;
  usesAccessModule: boolean;
  login: LoginMode | null;
  timers: TimerMode | null;
}

export class ScriptAccess {
  /** The sources and access settings that the running version uses. */
  usage: ScriptUsage = {
    sources: new Map(),
    optionsRead: new Set(),
    usesAccessModule: false,
    login: null,
    callbacks: [],
  };
  /** Null unless the running version has passed this option to `access.enforce`. */
  timers: TimerMode | null = null;
  /** True if the script or one of its modules differs from the bundled ones. */
  isCustom = true;
  /** The default Centrifugo script reads claims only from a new token, so its connections need not store them. */
  isDefaultCentrifuge = false;
  /** True if the script's access.lua differs from the bundled one, so that it may allow more than the rules do. */
  hasEditedModule = false;
  /** Runs when a new version has been accepted. */
  onLoaded: (enforcement: Enforcement) => void = () => {};
  /** Collects the access settings that a version uses while it loads. Null at all other times. */
  loading: LoadingVersion | null = null;
  /** Tells the script that a subscription has ended because a renewed token does not allow its channel. */
  onForbidden: (clientId: string, channel: string) => void = () => {};
  /** True if the running version uses `conn:claims`. */
  callsClaims = false;
  /** The Origin headers of the clients of a loopback listener without a key. */
  readonly origins = new WeakMap<ScriptConnection, string>();
  private readonly unknownActions = new Set<string>();
  private readonly warnedLocations = new Set<string>();

  constructor(
    readonly listener: ClientAccess,
    readonly logins: ScriptLogins,
    readonly protocol: ServerConfig['protocol'],
    private readonly log: Log,
  ) {}

  beginLoad(): void {
    this.loading = { optionsRead: new Set(), usesAccessModule: false, login: null, timers: null };
  }

  /**
   * Finishes a load and returns the reason to reject the version, or null. `version` is null if it failed to load.
   */
  endLoad(version: Pick<ScriptUsage, 'sources' | 'callbacks'> | null): string | null {
    const { loading } = this;
    this.loading = null;
    if (loading === null || version === null) return null;
    const usage = { ...loading, ...version };
    const { errors, warnings, enforcement } = findUnenforcedSettings(this.protocol, this.listener.options, usage);
    if (errors.length > 0) return errors[0];
    for (const warning of warnings) this.log.warn(warning);
    this.usage = usage;
    this.isCustom = isCustomScript(usage);
    this.isDefaultCentrifuge = isDefaultCentrifugeScript(usage);
    this.callsClaims = [...usage.sources.values()].some((text) => /:\s*claims\s*\(/.test(withoutComments(text)));
    const accessModule = usage.sources.get('access.lua');
    this.hasEditedModule = accessModule !== undefined && !isReleased(accessModule);
    this.listener.login = usage.login;
    this.timers = loading.timers;
    this.warnedLocations.clear();
    this.unknownActions.clear();
    this.onLoaded(enforcement);
    return null;
  }

  warnOfUnknownAction(name: string): void {
    const action = JSON.stringify(name.slice(0, 32));
    if (this.unknownActions.has(action) || this.unknownActions.size >= MAX_UNKNOWN_ACTIONS) return;
    this.unknownActions.add(action);
    this.log.warn(
      `access.refusal applies no channel rule to the unknown action ${action}; use "subscribe", "publish", "history" or "presence"`,
    );
  }

  /** Warns once for each line of a version. `lumesh test` prints the warnings that have a `scriptLine`. */
  warnAt(location: string, text: string): void {
    if (this.warnedLocations.has(location) || this.warnedLocations.size >= MAX_WARNED_LOCATIONS) return;
    this.warnedLocations.add(location);
    this.log.warn(text, { scriptLine: location });
  }

  /** Applies revocations to a token that the script verified with its own key. `claims` is the token's JSON payload. */
  checkOwnToken(claims: Buffer, connection: ScriptConnection | null): Rejected | null {
    const token = readClaims(claims, identityClaimsOf(this.listener.options));
    // A script may verify tokens that name no user.
    return token instanceof Rejected ? null : this.logins.checkToken(token, connection);
  }

  /** Returns why the running version cannot enforce `options`, or null. */
  problemWith(options: ListenerOptions): string | null {
    return findUnenforcedSettings(this.protocol, options, this.usage).errors[0] ?? null;
  }
}
