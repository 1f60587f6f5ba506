/** Converts a Centrifugo 6 configuration for `lumesh migrate`. Every setting that is not converted exactly is reported. */

import { convertConsumers } from './centrifugo-consumers.js';
import { convertHistory } from './centrifugo-history.js';
import { raiseLimits } from './centrifugo-limits.js';
import { type Message, message } from './centrifugo-messages.js';
import { convertPermissions } from './centrifugo-permissions.js';
import { convertProxies } from './centrifugo-proxies.js';
import { describeUnknown, reasonToOmit } from './centrifugo-reasons.js';
import { claimPlaceholders, convertOrigins, lostRestrictions } from './centrifugo-restrictions.js';
import { adviseScript } from './centrifugo-script-advice.js';
import { FALSE, FLAG, Source, secondsOf, type Values } from './centrifugo-source.js';

export interface Conversion {
  readonly settings: Record<string, unknown>;
  /** Settings that were not converted, by path, with the reason. Values are left out because they may be secrets. */
  readonly dropped: ReadonlyMap<string, Message>;
  /** The paths in `dropped` that have an unknown name or an invalid value. */
  readonly unknown: readonly string[];
  /** Differences in behavior that the operator must review. */
  readonly warnings: readonly Message[];
}

export function isCentrifugoConfig(paths: readonly string[]): boolean {
  return paths.some((path) =>
    /^(client|channel|rpc|http_api|grpc_api|http_server|websocket|admin|consumers|log)\./.test(path),
  );
}

/** Centrifugo 5 and earlier kept these settings at the top level. */
export function isOldCentrifugoConfig(paths: readonly string[]): boolean {
  return paths.some((path) =>
    /^(token_hmac_secret_key|api_key|allowed_origins|namespaces|client_insecure|allow_\w+_for_\w+)\b/.test(path),
  );
}

const TOKEN_SETTINGS = {
  hmacSecret: 'hmac_secret_key',
  previousHmacSecret: 'hmac_previous_secret_key',
  rsaPublicKey: 'rsa_public_key',
  ecdsaPublicKey: 'ecdsa_public_key',
  jwksUrl: 'jwks_public_endpoint',
  issuer: 'issuer',
  audience: 'audience',
  userClaim: 'user_id_claim',
};

const LIMITS = {
  maxSubscriptions: 'client.channel_limit',
  maxConnections: 'client.connection_limit',
  maxBackpressureBytes: 'client.queue_max_size',
  maxPayloadBytes: 'websocket.message_size_limit',
};

/** Features that need no setting, because they are available wherever the channel's history rule allows them. */
const ALWAYS_ON =
  /^(sse|http_stream|uni_sse|uni_http_stream|uni_websocket|prometheus|health)\.enabled$|\.(allow_tags_filter|delta_publish|(force|allow)_positioning)$/;

const LOG_LEVELS: ReadonlyMap<string, string> = new Map([
  ['trace', 'debug'],
  ['debug', 'debug'],
  ['info', 'info'],
  ['warn', 'warn'],
  ['error', 'error'],
  ['fatal', 'error'],
  ['none', 'error'],
]);

/** The longest ping interval of a Centrifugo listener. A shorter one is its idle timeout divided by PINGS_PER_TIMEOUT. */
const MAX_PING_SECONDS = 25;
const PINGS_PER_TIMEOUT = 2.2;

export function convertCentrifugoConfig(values: Values): Conversion {
  const source = new Source(values);
  checkValues(source);
  const token = tokens(source);
  source.option('concurrency', source.take('client.concurrency'));
  const proxied = convertProxies(source);
  convertConsumers(source);
  const hasKey = ['hmacSecret', 'rsaPublicKey', 'ecdsaPublicKey', 'jwksUrl'].some((name) => name in token);
  if (hasKey) Object.assign(token, claimPlaceholders(source, token));
  const anonymous = [source.take('client.allow_anonymous_connect_without_token'), source.take('client.insecure')];
  const isTokenOptional = anonymous.includes(true) || source.options.has('connect_proxy');
  source.option('allow_anonymous_connect_without_token', hasKey && isTokenOptional);
  const permissions = convertPermissions(source, proxied, !hasKey || isTokenOptional);
  // In Centrifugo, 0 means no limit.
  const maxConnectionsPerUser = source.take('client.user_connection_limit');
  const clients = { token, ...permissions, ...(maxConnectionsPerUser ? { maxConnectionsPerUser } : {}) };
  const history = convertHistory(source);
  adviseScript(source);
  advisePing(source);
  const { api, ...limits } = raiseLimits(source);
  const grpcPort = source.take('grpc_api.enabled') && (source.take('grpc_api.port') ?? 10000);
  const settings = {
    access: { users: apiUsers(source) },
    api: { ...(grpcPort ? { grpcPort } : {}), ...api },
    clients,
    servers: [listener(source, hasKey || isTokenOptional)],
    ...history,
    ...limits,
    ...logging(source),
  };
  const dropped = report(source);
  return { settings, dropped, unknown: [...source.unknown], warnings: source.warnings };
}

function checkValues(source: Source): void {
  for (const [path, value] of source.values)
    if (path.endsWith('.jwks_public_endpoint') && String(value).includes('{{'))
      source.reject(path, message('jwksPlaceholder'));
    else if (ALWAYS_ON.test(path) && `${value ?? ''}` !== '' && FALSE.test(String(value)))
      source.drop(path, message('alwaysOn'));
    else if (FLAG.test(path) && !source.peek(path) && !FALSE.test(String(value ?? '')))
      source.reject(path, message('invalid', 'true or false'));
}

/** Returns the settings that were not converted. */
function report(source: Source): Map<string, Message> {
  const dropped = new Map<string, Message>();
  // A namespace can inherit a setting that needs advice, and its path is then not in the file.
  for (const path of new Set([...source.values.keys(), ...source.reasons.keys()])) {
    const known = source.reasons.get(path);
    // Centrifugo itself expands only the variables with this prefix.
    if (known === undefined && source.used.has(path) && /\$\{(?!CENTRIFUGO_VAR_)/.test(String(source.peek(path))))
      source.warn(message('variable', path));
    if (known === undefined && (source.used.has(path) || !source.peek(path) || ALWAYS_ON.test(path))) continue;
    const reason = known ?? reasonToOmit(path);
    if (reason === undefined) source.unknown.add(path);
    dropped.set(path, reason ?? describeUnknown(path));
  }
  return dropped;
}

function tokens(source: Source): Record<string, unknown> {
  const token = mapped(source, TOKEN_SETTINGS, 'client.token.');
  if (source.reasons.has('client.token.jwks_public_endpoint')) delete token.jwksUrl;
  if (source.take('client.subscription_token.enabled')) {
    source.option('subscription_token_hmac_secret', source.take('client.subscription_token.hmac_secret_key'));
    for (const claim of ['issuer', 'audience'])
      source.option(`subscription_token_${claim}`, source.take(`client.subscription_token.${claim}`));
  }
  return token;
}

/** The interval is never converted, so a value such as "-1s" is reported but does not make the migration fail. */
function advisePing(source: Source): void {
  const interval = source.take('client.ping_interval');
  if (interval === undefined) return;
  const seconds = secondsOf(interval);
  if (seconds === MAX_PING_SECONDS) return;
  const isPossible = seconds !== undefined && Number.isInteger(seconds) && seconds < MAX_PING_SECONDS;
  source.drop(
    'client.ping_interval',
    isPossible ? message('ping', Math.floor(seconds * PINGS_PER_TIMEOUT) + 1) : message('pingTiming'),
  );
}

function logging(source: Source): Record<string, unknown> {
  const given = source.take('log.level')?.toString().toLowerCase();
  if (given === undefined) return {};
  const level = LOG_LEVELS.get(given);
  if (level === undefined) source.warn(message('unknownLogLevel'));
  else if (level !== given) source.warn(message('logLevel', given, level));
  return { logging: { level: level ?? 'info' } };
}

/** `admitsClients` is false if the file has no way for a client to connect. */
function listener(source: Source, admitsClients: boolean): Record<string, unknown> {
  const address = source.take('http_server.address') ?? '0.0.0.0';
  if (!admitsClients) source.warn(message('noAuthentication'));
  const lost = lostRestrictions(source);
  if (lost.length > 0) source.warn(message('lostRestriction', lost.join(', ')));
  return {
    protocol: 'centrifuge',
    port: Number(source.take('http_server.port') ?? 8000),
    bind: admitsClients && lost.length === 0 ? address : '127.0.0.1',
    origins: convertOrigins(source),
    ...mapped(source, LIMITS),
    ...compression(source),
    options: [...source.options].map(([name, value]) => ({ name, value })),
  };
}

function compression(source: Source): Record<string, unknown> {
  const compressionMinBytes = source.take('websocket.compression_min_size') ?? 0;
  if (!source.take('websocket.compression')) return {};
  source.warn(message('compressedPayload'));
  return { compression: true, compressionMinBytes };
}

function apiUsers(source: Source): object[] {
  source.warn(message('apiMoves'));
  const keys = new Set([source.take('http_api.key'), source.take('grpc_api.key')].filter((key) => key !== undefined));
  return [...keys].map((key, i) => ({ username: `backend${i + 1}`, password: String(key) }));
}

function mapped(source: Source, names: Readonly<Record<string, string>>, prefix = ''): Record<string, unknown> {
  const entries = Object.entries(names).map(([to, from]) => [to, source.take(prefix + from)] as const);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}
