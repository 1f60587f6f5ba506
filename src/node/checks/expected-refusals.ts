/**
 * Describes the requests that a valid configuration refuses although its operator may expect them to work. The settings do
 * not show whether such requests occur, so these are neither errors nor warnings.
 */
import { mergeOptions } from '../../access/listener-options.js';
import { describeRefusal, restrictingSecrets } from '../../access/published-secret-guard.js';
import { requiredClaimsOf } from '../../access/required-claims.js';
import type { Config, ServerConfig } from '../../config/schema.js';

const PUBLIC_KEY_OPTIONS = ['token_rsa_public_key', 'token_ecdsa_public_key', 'token_jwks_url'];

/** Returns one message for each kind of refused request. Call it after `checkScripts`, which validates the listeners' options. */
export function expectedRefusals(config: Config): string[] {
  const audiences = new Set(config.servers.flatMap((server, i) => refusedAudiences(config, server, i)));
  return [...refusedMachines(config), ...refusedProxies(config), ...audiences];
}

function refusedMachines(config: Config): string[] {
  return restrictingSecrets(config).map((secret) => describeRefusal(secret, 'other machines and proxies'));
}

function refusedProxies({ access, api, trustedProxies }: Config): string[] {
  const mayHaveProxy = api.hosts.length > 0 || trustedProxies.length > 0;
  if (!mayHaveProxy || access.users.length > 0 || api.insecure) return [];
  return ['the API has no users, so it refuses requests that a proxy forwards; if it has a proxy, set access.users'];
}

function refusedAudiences({ clients }: Config, server: ServerConfig, index: number): string[] {
  if (server.protocol === 'pusher') return [];
  const options = mergeOptions(server, clients);
  const key = PUBLIC_KEY_OPTIONS.map((name) => options.get(name)).find((option) => option?.value);
  if (key === undefined || options.get('token_audience')?.value) return [];
  if (requiredClaimsOf(options).some(({ name }) => name === 'aud')) return [];
  const [label, setting] = key.inherited
    ? [key.label, 'clients.token.audience']
    : [`the ${key.label} of servers.${index}`, 'its option token_audience'];
  return [`${label} has no audience, so tokens with an aud claim are refused; if yours have one, set ${setting}`];
}
