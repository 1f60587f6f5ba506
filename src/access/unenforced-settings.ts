/**
 * Finds security settings that neither a listener nor its script enforces. The check looks at the options that a script reads while it
 * loads and at its source text. It catches a script that ignores a setting; it cannot prove that a script applies one correctly.
 * Only `access.enforce` guarantees that, by checking each call at run time (scripting/permissions).
 */
import { nearest } from '../config/errors.js';
import type { ServerConfig } from '../config/schema.js';
import { patternsOf } from './channel-rules.js';
import { checksHandshake, type Enforcement, type LoginMode } from './enforcement-mode.js';
import {
  ACCESS_OPTIONS,
  CHANNEL_RULES,
  CLAIM_OPTIONS,
  KEY_OPTIONS,
  type ListenerOption,
  type ListenerOptions,
  RULE_OPTIONS,
  TOKEN_COOKIE,
} from './listener-options.js';
import { withoutComments } from './lua-source.js';
import { hasCustomChecks } from './released-scripts.js';

/** What one version of a script did while it loaded. */
export interface ScriptUsage {
  /** Source text by file name. The entry file is first. */
  readonly sources: ReadonlyMap<string, string>;
  readonly optionsRead: ReadonlySet<string>;
  /** Whether the script loaded the current version of lua/access.lua. */
  readonly usesAccessModule: boolean;
  /** Null unless the script called `access.enforce`. */
  readonly login: LoginMode | null;
  /** The names of the callbacks that the script defined. */
  readonly callbacks: readonly string[];
}

const SHARED_OPTIONS = [...KEY_OPTIONS, ...CLAIM_OPTIONS, ...RULE_OPTIONS];
const STREAM_OPTIONS = [...KEY_OPTIONS, ...CLAIM_OPTIONS, 'publishes_per_second'];
const PROXY_OPTIONS = ['connect', 'refresh', 'subscribe', 'sub_refresh', 'publish'].map((name) => `${name}_proxy`);
const ANONYMOUS_OPTIONS = [
  'allow_anonymous_connect_without_token',
  'allow_subscribe_for_anonymous',
  'allow_publish_for_anonymous',
];
const SECURITY_OPTIONS = [...ACCESS_OPTIONS, ...PROXY_OPTIONS, ...ANONYMOUS_OPTIONS, 'client_publish'];

/** Returns the text of a script's files, except the module access.lua. */
const ownSources = ({ sources }: ScriptUsage): string[] =>
  [...sources].filter(([name], index) => index === 0 || name !== 'access.lua').map(([, text]) => text);

/** A listener and the version of its script that is being checked. */
interface CheckedScript {
  readonly protocol: ServerConfig['protocol'];
  readonly options: ListenerOptions;
  readonly usage: ScriptUsage;
  /** The script's own source text, without comments. */
  readonly code: string;
}

/** A setting or a step that the script omits. It stops the script only if it could let a client in. */
interface Omission {
  readonly text: string;
  readonly opensAccess: boolean;
}

const warning = (text: string): Omission => ({ text, opensAccess: false });

export function findUnenforcedSettings(
  protocol: ServerConfig['protocol'],
  options: ListenerOptions,
  usage: ScriptUsage,
): { readonly errors: string[]; readonly warnings: string[]; readonly enforcement: Enforcement } {
  const script = { protocol, options, usage, code: ownSources(usage).map(withoutComments).join('\n') };
  const omissions = [
    ...SECURITY_OPTIONS.flatMap((name) => unenforcedOption(script, name) ?? []),
    ...misspelledOptions(script),
    ...(protocol === 'centrifuge'
      ? [
          ...unaskedProxies(script),
          ...unreadProxySettings(script),
          ...unreadProxyScopes(script),
          ...unreadUserLimit(script),
        ]
      : []),
    ...publishingGuests(script),
    ...missingEnforce(script),
    ...unreadCookie(script),
    ...commaWarnings(options).map(warning),
  ];
  return {
    errors: omissions.filter(({ opensAccess }) => opensAccess).map(({ text }) => text),
    warnings: omissions.filter(({ opensAccess }) => !opensAccess).map(({ text }) => text),
    enforcement: usage.login ?? (authenticatesOnlySse(script) ? 'sse only' : 'off'),
  };
}

/** Returns the option if it is set. An empty rule is set, because it denies every channel. */
function activeOption(options: ListenerOptions, name: string): ListenerOption | undefined {
  const option = options.get(name);
  return option?.value === '' && !RULE_OPTIONS.includes(name) ? undefined : option;
}

const hasComputedNames = (code: string): boolean => /\boption\s*\(\s*[^\s"']/.test(code);

function unenforcedOption(script: CheckedScript, name: string): Omission | null {
  const { protocol, options, usage, code } = script;
  const option = activeOption(options, name);
  if (option === undefined || (name === 'map_write' && option.inherited)) return null;
  if (protocol === 'pusher') return { text: describeForPusher(option), opensAccess: !option.inherited };
  if (protocol === 'durable-streams') {
    // The channel rules of the `clients` section do not concern streams.
    if (option.inherited || STREAM_OPTIONS.includes(name)) return null;
    const text = `${option.label} does not apply to streams; use the listener's read, write and anonymous settings`;
    return { text, opensAccess: true };
  }
  if (isAppliedByNode(script, name) || isAppliedByScript(script, name)) return null;
  if (usage.login === 'script' && SHARED_OPTIONS.includes(name))
    return warning(`${option.label} has no effect, because the script has its own login and never calls access.login`);
  const onlyPermits = ANONYMOUS_OPTIONS.includes(name) || (name === 'client_publish' && option.value === true);
  const isUncertain = hasComputedNames(code) && !option.inherited;
  return { text: describe(name, option), opensAccess: !onlyPermits && !isUncertain };
}

function isAppliedByNode({ protocol, options, usage, code }: CheckedScript, name: string): boolean {
  // The node applies this rule to every write on behalf of a client, whichever script makes it.
  if (name === 'map_write') return true;
  if (protocol === 'centrifuge' && [...ACCESS_OPTIONS, ...ANONYMOUS_OPTIONS].includes(name)) return true;
  if (name === 'client_publish') return options.get(name)?.label === options.get('publish')?.label;
  // The node reads the session of every token that `mix.jwt_verify` accepts.
  if (name === 'token_session_claim' && code.includes('jwt_verify')) return true;
  return usage.login !== null && (usage.login === 'script' ? RULE_OPTIONS : SHARED_OPTIONS).includes(name);
}

function isAppliedByScript({ protocol, usage, code }: CheckedScript, name: string): boolean {
  const lookup = lookupOf(name);
  if (lookup.test(code) || (protocol === 'centrifuge' && hasComputedNames(code))) return true;
  const moduleCode = withoutComments(usage.sources.get('access.lua') ?? '');
  const isShared = SHARED_OPTIONS.includes(name);
  const isLoaded = usage.optionsRead.has(name) || lookup.test(moduleCode) || (isShared && usage.usesAccessModule);
  // Loading access.lua, or a copy of it, reads the options but enforces nothing until the script calls it.
  return isLoaded && (!isShared || moduleCode === '' || accessCall(name).test(code));
}

function misspelledOptions({ protocol, options, usage, code }: CheckedScript): Omission[] {
  return [...options.keys()].flatMap((name) => {
    const isUsed = usage.optionsRead.has(name) || code.includes(`"${name}"`) || code.includes(`'${name}'`);
    const meant = isUsed ? null : intendedOption(name);
    if (meant === null || (meant !== name && options.get(meant)?.inherited === false)) return [];
    // Without a publish rule, publishing is denied unless another setting allows it.
    const isSafe = meant === 'publish' && !options.has('publish') && !options.has('client_publish');
    const isUncertain = hasComputedNames(code) && protocol !== 'centrifuge';
    const suggestion = meant === 'origins' ? 'the setting servers[].origins' : `"${meant}"`;
    const text = `option ${name} is not used by this listener; did you mean ${suggestion}?`;
    return { text, opensAccess: !isSafe && !isUncertain };
  });
}

/**
 * Loading proxies.lua reads the options of all proxies, but only a callback can ask one. `publish_proxy` needs no check,
 * because clients cannot publish without `on_publish`.
 */
function unaskedProxies({ options, usage: { callbacks, optionsRead }, code }: CheckedScript): Omission[] {
  const isSet = (name: string): boolean => Boolean(options.get(name)?.value);
  const isRead = (kind: string): boolean => optionsRead.has(`${kind}_proxy`) || code.includes(kind);
  const opensAccessByKind = {
    // The connect proxy decides only about clients without a token.
    connect: !KEY_OPTIONS.some(isSet) || isSet('allow_anonymous_connect_without_token'),
    subscribe: options.get('subscribe')?.value !== '',
    // Without these proxies, a connection or subscription ends when it expires.
    refresh: false,
    sub_refresh: false,
  };
  const unasked = Object.entries(opensAccessByKind)
    .filter(([kind]) => isSet(`${kind}_proxy`) && !callbacks.includes(`on_${kind}`))
    .map(([kind, opensAccess]) => ({
      text: `option ${kind}_proxy is not enforced on this listener, because the script does not define on_${kind}. Copy that function from the bundled entry.centrifuge.lua, or remove the option`,
      opensAccess,
    }));
  const unsupported = ['map_publish', 'map_remove']
    .filter((kind) => isSet(`${kind}_proxy`) && !(callbacks.includes('on_publish') && isRead(kind)))
    .map((kind) => ({
      text: `option ${kind}_proxy is not supported; set publish_proxy, which also receives writes to maps`,
      opensAccess: true,
    }));
  return [...unasked, ...unsupported];
}

/** Unlike in Centrifugo, admitting guests also lets them publish. Existing applications may rely on that default. */
function publishingGuests({ protocol, options, usage }: CheckedScript): Omission[] {
  if (protocol !== 'centrifuge' || usage.login === 'script' || options.has('allow_publish_for_anonymous')) return [];
  if (!options.get('allow_anonymous_connect_without_token')?.value) return [];
  return [
    warning(
      'with the option allow_anonymous_connect_without_token, any permission to publish or to write to a map also applies to clients without a token, so a banned user only has to log out. Set the option allow_publish_for_anonymous to false, or to true if that is intended',
    ),
  ];
}

/** The proxy settings that a copy of proxies.lua from 0.10.0 or earlier does not read. */
const NEWER_PROXY_SETTING =
  /^proxy_static_headers$|_proxy_(timeout|include_connection_meta|(http|emulated|static)_headers)$/;

function unreadProxySettings({ options, usage: { sources, optionsRead }, code }: CheckedScript): Omission[] {
  if (!sources.has('proxies.lua')) return [];
  return [...options.keys()]
    .filter((name) => NEWER_PROXY_SETTING.test(name) && !optionsRead.has(name) && !code.includes(name))
    .map((name) => ({
      text: `option ${name} has no effect. Set the URL of its proxy, or delete your outdated copy of proxies.lua`,
      opensAccess: false,
    }));
}

/** The options that select a proxy for each channel or method, and the URLs of numbered proxies such as `rpc_2_proxy`. */
const PROXY_SCOPE = /^(subscribe|sub_refresh|publish|rpc)(_\d+_proxy|(_\d+)?_proxy_(channels|methods))$/;

/** If such an option is ignored, a request reaches the wrong proxy or none. */
function unreadProxyScopes({ options, usage: { optionsRead }, code }: CheckedScript): Omission[] {
  return [...options.keys()]
    .filter((name) => PROXY_SCOPE.test(name) && !optionsRead.has(name) && !code.includes(name))
    .map((name) => ({
      text: `option ${name} has no effect. Set the URL of its proxy, number the proxies without gaps, and update your copies of entry.centrifuge.lua and proxies.lua`,
      opensAccess: true,
    }));
}

/** Without the option, "#" limits every channel to the listed users, and the subscribe proxy is not asked about them. */
function unreadUserLimit({ options, usage: { optionsRead }, code }: CheckedScript): Omission[] {
  const name = 'user_limited_channels';
  if (!options.has(name) || optionsRead.has(name) || code.includes(name)) return [];
  const text = `option ${name} has no effect. Copy its use from the bundled entry.centrifuge.lua, or remove the option`;
  return [{ text, opensAccess: Boolean(options.get('subscribe_proxy')?.value) }];
}

/** `access.sse` counts as a use of the keys, but it does not authenticate the WebSocket clients that `on_message` serves. */
function authenticatesOnlySse({ protocol, options, usage: { callbacks }, code }: CheckedScript): boolean {
  const key = KEY_OPTIONS.find((name) => options.get(name)?.value);
  const servesAnyone = callbacks.includes('on_message') && !callbacks.includes('on_handshake');
  const checksOnlySse = /\.\s*sse\b/.test(code) && !/\.\s*(login|refusal|map_refusal|verify|jwt_verify)\b/.test(code);
  return protocol === 'websocket' && key !== undefined && servesAnyone && checksOnlySse && !lookupOf(key).test(code);
}

/** Warns if a key or rule depends on the checks of a user's script. */
function missingEnforce(script: CheckedScript): Omission[] {
  const { protocol, options, usage } = script;
  if (usage.login !== null || (protocol !== 'websocket' && protocol !== 'socket')) return [];
  const [option] = [...KEY_OPTIONS, ...RULE_OPTIONS].flatMap((name) => activeOption(options, name) ?? []);
  if (option === undefined || !hasCustomChecks(usage)) return [];
  const problem = authenticatesOnlySse(script)
    ? 'is enforced only for server-sent events, so WebSocket clients need no token, and on_message cannot use channels or backends'
    : 'applies only to the calls that the script checks itself';
  return [
    warning(
      `${option.label} ${problem}. Call access.enforce(), so that the node checks every call (docs/scripting.md)`,
    ),
  ];
}

/** The cookie needs a version of access.lua that passes the request's headers to the token check. */
function unreadCookie({ protocol, options, usage, code }: CheckedScript): Omission[] {
  if (protocol !== 'websocket' || !options.has(TOKEN_COOKIE)) return [];
  const readsHeaders = checksHandshake(usage.login) || /\.\s*(handshake|sse)\b/.test(code);
  if (readsHeaders && /\.verify\(.*\bheaders\b/.test(usage.sources.get('access.lua') ?? '')) return [];
  return [
    warning(
      `${TOKEN_COOKIE} has no effect on this listener. Call access.handshake and access.sse of the bundled access.lua (delete an outdated copy of it)`,
    ),
  ];
}

/** Matches code that reads the option. */
const lookupOf = (name: string): RegExp => new RegExp(`\\boption\\s*\\(?\\s*["']${name}["']`);

/** Returns true if the script reads the option while it loads, or has code that reads it later. */
export const readsOption = (usage: ScriptUsage, name: string): boolean =>
  usage.optionsRead.has(name) || ownSources(usage).some((text) => lookupOf(name).test(withoutComments(text)));

/** `news,chat` is one pattern. Centrifugo's user channels, such as `dialog#1,2`, need their comma. */
function commaWarnings(options: ListenerOptions): string[] {
  return CHANNEL_RULES.flatMap((name) => {
    const option = options.get(name);
    if (option === undefined || option.inherited) return [];
    return patternsOf(String(option.value))
      .filter((pattern) => /^[^#]*,[^*{]/.test(pattern))
      .map(
        (pattern) =>
          `${option.label}: "${pattern}" is one pattern that contains a comma; to list several, separate them with spaces`,
      );
  });
}

const withoutSeparators = (name: string): string => name.toLowerCase().replace(/[-_.]/g, '');

/** Returns the restricting option that `name` probably stands for, such as `subscribe` for `subcribe`, or null. */
function intendedOption(name: string): string | null {
  if (SECURITY_OPTIONS.includes(name)) return null;
  const plain = withoutSeparators(name).replace(/file$/, '');
  if (plain === 'origins' || plain === 'allowedorigins') return 'origins';
  const restricting = [...SHARED_OPTIONS, ...PROXY_OPTIONS];
  const key = KEY_OPTIONS.find((one) => withoutSeparators(one) === `token${plain}`);
  const meant = key ?? nearest(name, restricting);
  return meant !== null && (key !== undefined || Math.abs(name.length - meant.length) <= 2) ? meant : null;
}

/** A script cannot enforce anything on a Pusher listener, because its callbacks for single connections are not called. */
function describeForPusher({ label, inherited }: ListenerOption): string {
  const remove = inherited
    ? 'Give each app a channelPrefix, and set the listener option inherit_clients to false to silence this warning'
    : 'Remove the option';
  return `${label} is not enforced with protocol pusher, where anyone with the app key can subscribe to public channels. ${remove}`;
}

function accessCall(name: string): RegExp {
  if (name === 'subscribe') return /\.\s*(refusal|sse)\b/;
  return RULE_OPTIONS.includes(name) ? /\.\s*refusal\b/ : /\.\s*(handshake|login|sse|refusal)\b/;
}

function describe(name: string, { label, inherited }: ListenerOption): string {
  const enforce = SHARED_OPTIONS.includes(name)
    ? 'Call access.enforce() of the bundled access.lua (delete an outdated copy of it)'
    : 'Use protocol centrifuge with the bundled script';
  const remove = inherited ? 'set the listener option inherit_clients to false' : 'remove the option';
  return `${label} is not enforced on this listener. ${enforce}, check mix.server.option("${name}") in the script, or ${remove}`;
}
