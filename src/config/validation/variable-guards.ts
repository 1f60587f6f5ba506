/** Refuses an unknown variable if its name suggests a protection that the node would lack without it. */
import { distance, type Problem } from '../errors.js';
import type { Config, ServerConfig } from '../schema.js';
import type { UnknownVariable } from '../sources/unknown-variables.js';
import { isLoopback } from './cross-validation.js';
import { containsKey } from './token-keys.js';

/** Describes the protection that is missing, if any. */
type Guard = (config: Config) => string | undefined;

const openApi: Guard = ({ api, access }) =>
  !isLoopback(api.bind) && access.users.length === 0
    ? 'a credential, but the API requires no login; set access.users'
    : undefined;

const openMetrics: Guard = ({ api, access }) =>
  !isLoopback(api.bind) && access.metrics === 'open'
    ? 'a credential, but /metrics requires no login; set access.metrics to users'
    : undefined;

/** Loopback listeners count too, because clients usually reach them through a reverse proxy. */
const openListener: Guard = ({ servers, clients }) => {
  const index = servers.findIndex((server) => !hasKeys(server, clients));
  return index < 0 ? undefined : `a credential, but servers.${index} requires no token; set a key in clients.token`;
};

const unencryptedPort: Guard = ({ servers, api, cluster }) => {
  const ports = { ...Object.fromEntries(servers.map((server, i) => [`servers.${i}`, server])), api, cluster };
  const path = Object.entries(ports).find(([, { bind, tls }]) => !isLoopback(bind) && tls.cert === '')?.[0];
  return path && `TLS, but ${path} accepts unencrypted connections; set ${path}.tls`;
};

const accessRule: Guard = () =>
  'an access rule, which would not be enforced; use a setting of access, clients or servers';

function hasKeys({ protocol, options }: ServerConfig, clients: Config['clients']): boolean {
  if (protocol === 'pusher') return true;
  if (options.some(({ name, value }) => /^token_(hmac_secret|\w+_public_key|jwks_url)$/.test(name) && value))
    return true;
  return containsKey(clients.token) && !options.some(({ name, value }) => name === 'inherit_clients' && !value);
}

const RULE_WORDS = `ORIGIN CORS ALLOW DENY WHITELIST BLACKLIST BLOCKLIST TRUSTED RESTRICT ACL ACCESS ROLE ROLES PERMISSION
  READONLY AUDIENCE AUD ISSUER ISS CLAIM SUBSCRIBECHANNEL PUBLISHCHANNEL`;
const TLS_WORDS = 'TLS MTLS SSL CERT CRT PEM CA';
const LOGIN_WORDS = 'PASS PWD PW USER LOGIN ADMIN PASSWORD USERNAME APIKEY APITOKEN APISECRET';
const TOKEN_WORDS = 'JWT JWK JWKS HMAC RSA ECDSA OIDC OAUTH CONNECTPROXY PROXYCONNECT';
const SECRET_WORDS = 'SECRET TOKEN KEY KEYS AUTH CREDENTIAL SECURE SECURITY PRIVATE';

/** Short keywords must be whole words. Longer ones may be part of a word, and may contain one typo. */
function mentions({ words }: UnknownVariable, keywords: string): boolean {
  const letters = (word: string): string => [...word].sort().join('');
  return keywords.split(/\s+/).some((keyword) => {
    if (keyword.length < 4) return words.includes(keyword);
    if (words.join('').includes(keyword)) return true;
    return (
      keyword.length > 4 && words.some((word) => distance(word, keyword) <= 1 || letters(word) === letters(keyword))
    );
  });
}

function guardsOf(variable: UnknownVariable): Guard[] {
  const { words, value } = variable;
  if (mentions(variable, RULE_WORDS)) return [accessRule];
  // The receiver of a webhook needs its secret, which protects none of the node's ports.
  if (/^WEBHOOKS?(SIGNING)?(SECRET|KEY)(FILE)?$/.test(words.join(''))) return [];
  const isLogin = mentions(variable, LOGIN_WORDS);
  const isSecret = mentions(variable, SECRET_WORDS);
  const guards: Guard[] = [];
  if (mentions(variable, TLS_WORDS) || (words.includes('HTTPS') && !value.includes('://')))
    guards.push(unencryptedPort);
  if (isLogin || isSecret) guards.push(openApi);
  if ((isLogin || isSecret) && mentions(variable, 'METRICS PROMETHEUS')) return [...guards, openMetrics];
  const isForApi = words[0]?.startsWith('API');
  if (mentions(variable, TOKEN_WORDS) || (isSecret && !isForApi)) guards.push(openListener);
  return guards;
}

/** Returns the error for a variable that is unsafe to ignore with this configuration. */
export function protectionProblem(variable: UnknownVariable, config: Config): Problem[] {
  const missing = guardsOf(variable)
    .map((guard) => guard(config))
    .find((text) => text !== undefined);
  if (missing === undefined) return [];
  const text = `unknown variable whose name suggests ${missing}. If the variable is for another program, rename it or make it empty for lumesh`;
  return [{ path: variable.name, source: 'environment', text }];
}
