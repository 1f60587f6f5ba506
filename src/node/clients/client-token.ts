/** Signs client tokens with a listener's HMAC secret, for `lumesh token` and `lumesh test`. */
import { randomUUID } from 'node:crypto';
import { SignJWT } from 'jose';
import { claimAt } from '../../access/claims.js';
import { KEY_OPTIONS, listOption, mergeOptions } from '../../access/listener-options.js';
import { requiredClaimsOf } from '../../access/required-claims.js';
import type { Config } from '../../config/schema.js';
import { MeshError } from '../../errors.js';
import { importKey, Rejected } from '../../jwt/verification-key.js';

export interface TokenRequest {
  /** An index into `servers`. */
  readonly listener: number;
  readonly user?: string;
  readonly ttlSeconds: number;
  /** These override the generated claims. */
  readonly claims?: Readonly<Record<string, unknown>>;
}

/** Returns the kind of key with which a listener verifies tokens. Only a secret can also sign them. */
export function tokenKeyOf({ servers, clients }: Config, listener: number): 'secret' | 'public' | 'none' {
  const options = mergeOptions(servers[listener], clients);
  if (options.has('token_hmac_secret')) return 'secret';
  return KEY_OPTIONS.some((name) => options.has(name)) ? 'public' : 'none';
}

/** Returns a JWT with the claims that the listener requires. Throws a MeshError if it has no HMAC secret. */
export async function signClientToken({ servers, clients }: Config, request: TokenRequest): Promise<string> {
  const fail = (text: string) => new MeshError('invalid_argument', `cannot sign a token: ${text}`);
  const server = servers[request.listener];
  if (server === undefined) throw fail(`servers.${request.listener} does not exist`);
  const options = mergeOptions(server, clients);
  const option = (name: string): string | undefined => String(options.get(name)?.value ?? '') || undefined;
  const secret = option('token_hmac_secret');
  if (secret === undefined)
    throw fail(
      KEY_OPTIONS.some(option)
        ? `servers.${request.listener} has only public keys; get a token from the issuer that holds the private key`
        : `servers.${request.listener} does not use tokens; set clients.token.hmacSecret or hmacSecretFile`,
    );
  const key = importKey(Buffer.from(secret));
  if (key instanceof Rejected) throw fail(key.error);
  if (key.key.type !== 'secret') throw fail('the HMAC secret contains a public key; set it to a random secret');
  const now = Math.floor(Date.now() / 1000);
  const claims = {
    iss: option('token_issuer'),
    aud: listOption(options, 'token_audience')?.[0],
    iat: now,
    exp: now + request.ttlSeconds,
    ...request.claims,
  };
  addClaim(claims, option('token_user_id_claim') ?? 'sub', request.user);
  const sessionClaim = option('token_session_claim');
  if (sessionClaim !== undefined) addClaim(claims, sessionClaim, randomUUID());
  for (const { name, value } of requiredClaimsOf(options)) addClaim(claims, name, value[0]);
  return new SignJWT(claims).setProtectedHeader({ alg: key.algorithms[0], typ: 'JWT' }).sign(key.key);
}

/** Sets a claim unless it exists. Dots in the path create nested objects, except in a URL. */
function addClaim(claims: Record<string, unknown>, path: string, value: unknown): void {
  if (claimAt(claims, path) !== undefined) return;
  const [name, ...rest] = path.includes('/') ? [path] : path.split('.');
  const nested = { ...(claims[name] as object | undefined) };
  if (rest.length > 0) addClaim(nested, rest.join('.'), value);
  claims[name] = rest.length > 0 ? nested : value;
}
