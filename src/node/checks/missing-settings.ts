/**
 * Finds the settings that have no default which is right for everyone, and whose absence would expose channels. `start`,
 * `config check` and a reload refuse such a configuration.
 */
import { hasTokenKey, type ListenerOptions, mergeOptions } from '../../access/listener-options.js';
import { allowsAllChannels, authenticatesClients, hasSubscribeRule, isInsecure } from '../../access/listener-state.js';
import { isLocalOrigin } from '../../access/local-trial.js';
import type { Problem } from '../../config/errors.js';
import { IMPLICIT_INDEX, isSecondListenerExplicit } from '../../config/implicit-port.js';
import type { Loaded } from '../../config/load.js';
import type { Config, ServerConfig } from '../../config/schema.js';
import { scriptSlots } from '../../config/script-slots.js';
import { type ConfigViolation, isLoopback } from '../../config/validation/cross-validation.js';
import { publishedSecrets } from '../../config/validation/published-secrets.js';
import type { Script } from '../../scripting/script.js';
import { guardImplicitListener } from '../settings/implicit-listener.js';

interface Listener {
  readonly index: number;
  /** The listener's path in the configuration, such as `servers.0`. */
  readonly at: string;
  readonly server: ServerConfig;
  readonly options: ListenerOptions;
}

const RULE_EXAMPLES = 'such as ["user:{user}"], or ["*"] to allow all channels';

/**
 * Returns the problems of a node that is about to start. `scripts` follows the order of `scriptSlots`, and has null for
 * a script that does not load.
 */
export function startProblems(loaded: Loaded, scripts: readonly (Script | null)[]): Problem[] {
  const bypass = scripts.every((script) => script !== null) ? guardImplicitListener(loaded, scripts) : null;
  // If a script does not load, it is unknown whether the implicit listener would open.
  const isOpen = (index: number): boolean =>
    bypass === null ? index !== IMPLICIT_INDEX || isSecondListenerExplicit(loaded.sources) : bypass(index) === null;
  const trials = listenersOf(loaded.config).filter(({ index }, slot) => isOpen(index) && isTrial(scripts[slot]));
  const loadedScripts = scripts.filter((script) => script !== null);
  return [...withSources(loaded, deployedTrials(loaded, trials)), ...missingSettings(loaded, loadedScripts, isOpen)];
}

/** Returns the problems that are checked both at a start and at a reload. `isOpen` takes the index of a listener. */
export function missingSettings(
  loaded: Loaded,
  scripts: readonly Script[],
  isOpen: (index: number) => boolean,
): Problem[] {
  const listeners = listenersOf(loaded.config).filter(({ index }) => isOpen(index));
  const hasProtectedChannels =
    listeners.some(({ server, options }) => protectsChannels(server.protocol, options)) || scripts.some(guardsChannels);
  return withSources(loaded, [
    ...listeners.flatMap((one) => [...missingRule(one), ...missingAudience(one), ...missingOrigins(one)]),
    ...(hasProtectedChannels ? listeners.flatMap((one) => missingPrefixes(one, loaded)) : []),
    ...missingMetricsChoice(loaded),
    ...deployedSamples(loaded),
  ]);
}

/** Refuses a local trial on a deployed node, because it would turn all users away. */
function deployedTrials(loaded: Loaded, trials: readonly Listener[]): ConfigViolation[] {
  const evidence = deploymentEvidence(loaded);
  if (evidence === undefined) return [];
  const insecure = evidence.endsWith('.bind')
    ? ', or clients.insecure: true if it has no token key and its container publishes the port only on loopback'
    : '';
  const text = `is required, because a listener without it serves only this machine, but ${evidence} shows that this node has remote users; list the channels that clients may read, ${RULE_EXAMPLES}. Set servers: [] if the node needs no client listener${insecure}`;
  return trials.map((listener) => ({ path: rulePath(listener), text }));
}

/** Refuses the secrets of the manual and the examples on a deployed node. */
function deployedSamples(loaded: Loaded): ConfigViolation[] {
  const evidence = deploymentEvidence(loaded);
  if (evidence === undefined) return [];
  const text = `is a published sample that anyone can use, but ${evidence} shows that this node has remote users`;
  return publishedSecrets(loaded.config).map(({ path, remedy }) => ({ path, text: `${text}; ${remedy}` }));
}

const isTrial = (script: Script | null): boolean => script?.access.listener.state === 'local trial';

/** Returns the path of a setting that only a node with remote users has. */
function deploymentEvidence({ config, sources }: Loaded): string | undefined {
  const { servers, api, cluster, trustedProxies } = config;
  const listeners = servers.map((server, i) => [`servers.${i}`, server] as const);
  const ports = [...listeners, ['api', api], ['cluster', cluster]] as const;
  const isPublic = ([at, { bind }]: (typeof ports)[number]): boolean => sources.has(`${at}.bind`) && !isLoopback(bind);
  return [
    ...(trustedProxies.length > 0 ? ['trustedProxies'] : []),
    ...ports.filter(([, { tls }]) => tls.cert !== '').map(([at]) => `${at}.tls`),
    ...listeners.filter(([, { origins }]) => !origins.every(isLocalOrigin)).map(([at]) => `${at}.origins`),
    ...(isInsecure(config) ? [] : ports.filter(isPublic).map(([at]) => `${at}.bind`)),
  ][0];
}

/** A listener with `centrifuge: true` appears once for each protocol, in the order of `scriptSlots`. */
function listenersOf(config: Config): Listener[] {
  return scriptSlots(config).map(({ listener: index, server }) => ({
    index,
    at: `servers.${index}`,
    server,
    options: mergeOptions(server, config.clients),
  }));
}

/** Returns the place for a listener's subscribe rule. */
function rulePath({ at, options }: Listener): string {
  return options.get('inherit_clients')?.value === false ? `${at}.options.subscribe` : 'clients.subscribe';
}

function missingRule(listener: Listener): ConfigViolation[] {
  const { server, options } = listener;
  if (!authenticatesClients(server.protocol, options) || hasSubscribeRule(server.protocol, options)) return [];
  const text = `is required with a ${hasTokenKey(options) ? 'token key' : 'connect proxy'}, because any user could otherwise read the channels of all others; list the channels that a user may read, ${RULE_EXAMPLES}. An empty list allows only the channels that a Centrifugo token or connect proxy grants`;
  return [{ path: rulePath(listener), text }];
}

function missingAudience({ at, server, options }: Listener): ConfigViolation[] {
  const url = options.get('token_jwks_url');
  const isLimited = ['token_audience', 'token_issuer', 'token_required_claims'].some(
    (name) => options.get(name)?.value,
  );
  if (!url?.value || isLimited || server.protocol === 'pusher') return [];
  const text = `is required with ${url.label}, because the provider's tokens for other applications would otherwise be accepted. If the tokens have no audience, set their issuer or required claims instead`;
  return [{ path: url.inherited ? 'clients.token.audience' : `${at}.options.token_audience`, text }];
}

function missingOrigins({ at, server, options }: Listener): ConfigViolation[] {
  if (server.origins.length > 0 || server.protocol !== 'centrifuge') return [];
  const headerLists = [...options]
    .filter(([name, { value }]) => name.endsWith('_proxy') && value)
    .flatMap(([name]) => options.get(`${name}_http_headers`) ?? options.get('proxy_http_headers') ?? []);
  const list = headerLists.find(({ value }) => /(^|[\s,])cookie($|[\s,])/i.test(String(value)));
  if (list === undefined) return [];
  const text = `must list the origins of your pages, because the ${list.label} sends Cookie to your backend, so a page of any site could act as its visitor`;
  return [{ path: `${at}.origins`, text }];
}

/**
 * Requires a `channelPrefix` for each Pusher app. An app's key is public, and lets anyone subscribe to the channels
 * under its prefix that need no signature.
 */
function missingPrefixes({ at, server }: Listener, { sources }: Loaded): ConfigViolation[] {
  const text =
    'is required on a node with a token key, a channel rule or your own script, because anyone with the public app key could otherwise read its protected channels; set a prefix that other listeners do not use, such as "pusher:", or "" to share all channels with the app';
  return server.apps
    .map((_, i) => `${at}.apps.${i}.channelPrefix`)
    .filter((path) => !sources.has(path))
    .map((path) => ({ path, text }));
}

/**
 * Returns true if these options protect channels. The shared options that a Pusher listener inherits count too, although
 * it ignores them, because other nodes of the cluster probably apply them.
 */
function protectsChannels(protocol: ServerConfig['protocol'], options: ListenerOptions): boolean {
  if (protocol === 'durable-streams') return false;
  if (authenticatesClients(protocol, options) || options.get('subscribe_proxy')?.value) return true;
  return options.has('subscribe') && !allowsAllChannels(options);
}

/** Returns true if the script's current options protect channels, or if it may have its own checks. */
function guardsChannels({ access: { protocol, listener, isCustom, isDefaultCentrifuge } }: Script): boolean {
  if (protectsChannels(protocol, listener.options)) return true;
  if (listener.state === 'local trial' || protocol === 'pusher' || protocol === 'durable-streams') return false;
  return protocol === 'centrifuge' ? !isDefaultCentrifuge : isCustom;
}

function missingMetricsChoice({ config, sources }: Loaded): ConfigViolation[] {
  if (sources.has('access.metrics') || !hasRestrictedCallers(config)) return [];
  const text =
    'is required, because /metrics names channels, and anyone who reaches the API port could read it; set it to users (with access.health: open for probes), or to open if the names are public';
  return [{ path: 'access.metrics', text }];
}

function hasRestrictedCallers({ access: { users }, api }: Config): boolean {
  // Without `api.insecure`, a public API needs users. If they are missing too, both settings are reported together.
  if (!isLoopback(api.bind)) return users.length > 0 || !api.insecure;
  return users.some(({ channels }) => !channels.includes('*'));
}

/** Several listeners can lack the same shared setting, which is reported once. */
function withSources({ file }: Loaded, violations: readonly ConfigViolation[]): Problem[] {
  const byPath = new Map(violations.map((violation) => [violation.path, violation]));
  return [...byPath.values()].map((violation) => ({ ...violation, source: file ?? 'default' }));
}
