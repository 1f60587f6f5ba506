/** Verifies the signature of an HTTP API request. */
import { createHash } from 'node:crypto';
import { unescape as percentDecode } from 'node:querystring';
import type { App } from './app.js';

const MAX_PARAMETERS = 64;

/** Returns an error message if the request is not authentic. `path` begins with `/apps/`. */
export function authenticate(
  app: App,
  method: string,
  path: string,
  query: URLSearchParams,
  body: Uint8Array,
): string | null {
  if (query.size > MAX_PARAMETERS + app.limits.maxChannelsPerEvent) return 'the query has too many parameters';
  const names = [...new Set(query.keys())];
  if (names.some((name) => !name.endsWith('[]') && query.getAll(name).length > 1))
    return 'a query parameter is repeated';
  if (query.get('auth_key') !== app.config.key) return 'auth_key is missing or is not the key of this app';
  if (query.get('auth_version') !== '1.0') return 'auth_version must be 1.0';

  const { maxClockSkewSeconds } = app.limits;
  const timestamp = query.get('auth_timestamp') ?? '';
  const now = Math.floor(Date.now() / 1000);
  if (!/^\d+$/.test(timestamp) || Math.abs(Number(timestamp) - now) > maxClockSkewSeconds)
    return `auth_timestamp must be within ${maxClockSkewSeconds} seconds of the server's Unix time, ${now} (maxClockSkewSeconds)`;

  const digest = query.get('body_md5');
  if ((body.length > 0 || digest !== null) && digest !== createHash('md5').update(body).digest('hex'))
    return 'body_md5 is missing or does not match the body';

  const signed = names.filter((name) => name !== 'auth_signature');
  const textFor = (signedPath: string, spell = (name: string) => name): string => {
    const sorted = signed.toSorted((a, b) => (spell(a) < spell(b) ? -1 : 1));
    const parameters = sorted.flatMap((name) => query.getAll(name).map((value) => `${spell(name)}=${value}`));
    return `${method}\n${signedPath}\n${parameters.join('&')}`;
  };
  const signature = query.get('auth_signature') ?? '';
  // Some SDKs sign a path that contains a user ID before their HTTP client percent-encodes it. The reference requires the names in
  // lower case, but most SDKs sign them as they are.
  const texts = [textFor(path), textFor(percentDecode(path)), textFor(path, (name) => name.toLowerCase())];
  if (texts.some((text) => app.verify(text, signature))) return null;
  return `invalid auth_signature: expected the HMAC-SHA256 of ${JSON.stringify(textFor(path))}`;
}
