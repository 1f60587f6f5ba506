/** Signs the JSON Web Tokens with which clients connect and subscribe. */
import { utf8 } from './encoding.js';
import { toJson } from './json.js';
import { checkNoOthers } from './options.js';

export interface TokenOptions {
  /** The value of `clients.token.hmacSecret`. */
  readonly secret: string;
  /** The user ID. An empty string stands for an anonymous user. */
  readonly user: string;
  /** The time until the token expires. Default: 600. */
  readonly ttlSeconds?: number | undefined;
  /** Further claims, such as `info`, `aud` or a tenant ID. */
  readonly claims?: Readonly<Record<string, unknown>> | undefined;
}

const toBase64Url = (bytes: Uint8Array): string => bytes.toBase64({ alphabet: 'base64url', omitPadding: true });
const encodePart = (value: object): string => toBase64Url(utf8(toJson(value)));

/** Returns an HS256 token with which a user connects. It has the `iat` claim that revocation needs. */
export async function signToken({ secret, user, ttlSeconds = 600, claims, ...others }: TokenOptions): Promise<string> {
  checkNoOthers('signToken', others);
  if (!secret) throw new TypeError('secret is empty; pass the value of clients.token.hmacSecret');
  if (typeof user !== 'string') throw new TypeError(`user must be a string, but is ${typeof user}`);
  if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1)
    throw new RangeError(`ttlSeconds must be a positive integer, but is ${ttlSeconds}`);
  const own = ['sub', 'iat', 'exp'].find((name) => claims?.[name] !== undefined);
  if (own) throw new TypeError(`claims must not contain "${own}", which is set from user and ttlSeconds`);
  const iat = Math.floor(Date.now() / 1000);
  const payload = { ...claims, sub: user, iat, exp: iat + ttlSeconds };
  const text = `${encodePart({ alg: 'HS256', typ: 'JWT' })}.${encodePart(payload)}`;
  const key = await crypto.subtle.importKey('raw', utf8(secret), { name: 'HMAC', hash: 'SHA-256' }, false, ['sign']);
  return `${text}.${toBase64Url(new Uint8Array(await crypto.subtle.sign('HMAC', key, utf8(text))))}`;
}

/** Returns a token that lets a user's Centrifugo client subscribe to one channel, regardless of the channel rules. */
export async function signSubscriptionToken(options: TokenOptions & { readonly channel: string }): Promise<string> {
  const { channel, claims, ...token } = options;
  if (!channel) throw new TypeError('channel is empty; pass the channel that the token grants');
  return signToken({ ...token, claims: { ...claims, channel } });
}
