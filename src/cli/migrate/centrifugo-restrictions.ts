/** Keeps a restriction of Centrifugo that `lumesh migrate` cannot convert from becoming an open default. */
import { origin } from '../../config/sections/fields.js';
import { message } from './centrifugo-messages.js';
import type { Source } from './centrifugo-source.js';

/** Fills a list that would allow everything if it were empty. The domain is reserved (RFC 2606), so no site can use it. */
const PLACEHOLDER = 'replace-me.invalid';

/** The entries that mean the same in both products: plain text, any subdomain, any port, and any browser extension. */
const PORTABLE_ORIGIN = /^[^*?[{\\]+$|^[^/]+:\/\/(\*\.)?[^/*?[{\\]+(:\*)?$|-extension:\/\/\*$/;

/** Without `allowed_origins`, Centrifugo admits only same-host pages, and that host name is not in the file. */
export function convertOrigins(source: Source): string[] {
  const given = source.list('client.allowed_origins');
  if (given.includes('*') && !forwardsCookies(source)) return [];
  const converted = given.filter((entry) => PORTABLE_ORIGIN.test(entry) && origin().safeParse(entry).success);
  if (given.includes('*')) source.drop('client.allowed_origins', message('cookieOrigins'));
  else if (converted.length < given.length) source.drop('client.allowed_origins', message('wildcardOrigins'));
  if (converted.length > 0) return converted;
  source.warn(message('noOrigin'));
  return [`https://${PLACEHOLDER}`];
}

const forwardsCookies = ({ options }: Source): boolean =>
  [...options].some(([name, value]) => name.endsWith('proxy_http_headers') && /(^| )cookie( |$)/i.test(String(value)));

/**
 * Returns the token settings that refuse every token if Centrifugo matched a claim against a regular expression, or if
 * the converted `token` would accept a key set's tokens for any application.
 */
export function claimPlaceholders(source: Source, token: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const claims = Object.entries({ iss: 'issuer_regex', aud: 'audience_regex' })
    .filter(([, setting]) => source.peek(`client.token.${setting}`))
    .map(([claim]) => [claim, [PLACEHOLDER]]);
  if (claims.length > 0) return { requiredClaims: Object.fromEntries(claims) };
  if (!token.jwksUrl || token.audience || token.issuer) return {};
  source.warn(message('noAudience'));
  return { audience: PLACEHOLDER };
}

/** Returns the settings that protected Centrifugo's clients or channels and that the output lacks. It must run after the conversion. */
export function lostRestrictions(source: Source): string[] {
  const isLost = (path: string): boolean => !source.used.has(path) || source.reasons.has(path);
  return [...source.values.keys()].filter((path) => source.peek(path) && isLost(path) && restricts(source, path));
}

function restricts(source: Source, path: string): boolean {
  if (path.startsWith('client.subscription_token.')) return source.peek('client.subscription_token.enabled') === true;
  if (path === 'channel.user_boundary') return source.peek(path) !== '#';
  if (/\.proxy\.(sub_)?refresh\.endpoint$/.test(path)) return source.reasons.get(path)?.name === 'grpcProxy';
  return (
    /^http_server\.tls(_autocert)?\.enabled$/.test(path) ||
    /\.(channel_regex|private_prefix|disallow_anonymous_connection_tokens|hmac_previous_secret_key_valid_until)$/.test(
      path,
    )
  );
}
