/**
 * Reads a client's token from the cookie that `clients.token.cookie` names. A browser also attaches cookies to requests that other
 * sites cause, so the cookie counts only if the request comes from an allowed page.
 */
import { decodeJwt, errors } from 'jose';
import { Rejected } from '../jwt/verification-key.js';
import { hasWildcardHost, matchesOrigin } from '../net/origins.js';

type RequestHeader = 'Cookie' | 'Origin' | 'Referer' | 'Sec-Fetch-Site' | 'Sec-Fetch-Mode';
type HeaderReader = (name: RequestHeader) => string | undefined;

export class TokenCookie {
  private readonly origins: readonly string[];
  private readonly missing: Rejected;
  private readonly foreign: Rejected;

  constructor(
    private readonly name: string,
    origins: readonly string[],
  ) {
    this.origins = origins.filter((origin) => !hasWildcardHost(origin));
    this.missing = new Rejected(
      `a token is needed: the cookie ${name}, ?token=… or Authorization: Bearer …`,
      'missing',
    );
    this.foreign = new Rejected(
      `the cookie ${name} is accepted only from a page of the listener's origins; other clients need ?token=… or Authorization: Bearer …`,
      'missing',
    );
  }

  /** Returns the token, or the reason why the request has none. */
  read(header: HeaderReader): string | Rejected {
    const token = chooseToken(cookieValues(header('Cookie') ?? '', this.name));
    if (token === '') return this.missing;
    return this.isFromAllowedPage(header) ? token : this.foreign;
  }

  private isFromAllowedPage(header: HeaderReader): boolean {
    const origin = header('Origin');
    if (origin !== undefined) return matchesOrigin(this.origins, origin);
    // A same-origin GET has no Origin, but neither has a link, frame or image on any site.
    const site = header('Sec-Fetch-Site');
    if (site !== undefined)
      return site === 'same-origin' && !['navigate', 'no-cors'].includes(header('Sec-Fetch-Mode') ?? '');
    // Browsers omit the Sec-Fetch headers on plain HTTP.
    const referer = header('Referer') ?? '';
    return URL.canParse(referer) && matchesOrigin(this.origins, new URL(referer).origin);
  }
}

/** Returns the non-empty cookies of this name. Browsers send the one with the longest path first (RFC 6265, 5.4). */
function cookieValues(cookies: string, name: string): string[] {
  return cookies
    .split(';')
    .map((pair) => pair.trim())
    .filter((pair) => pair.startsWith(`${name}=`))
    .map((pair) => pair.slice(name.length + 1).replace(/^"(.*)"$/, '$1'))
    .filter((value) => value !== '');
}

/** Limits the number of cookies that one request can make the node decode. */
const MAX_CANDIDATES = 8;

/**
 * Returns the first token that has not expired, because a browser keeps the old cookie if a backend changes its Path or Domain.
 * Otherwise it prefers an expired token to a malformed one, so that the client retries. The caller must verify the result.
 */
function chooseToken(values: readonly string[]): string {
  if (values.length <= 1) return values[0] ?? '';
  const states = values.slice(0, MAX_CANDIDATES).map(stateOf);
  return values[states.indexOf('current')] ?? values[states.indexOf('expired')] ?? values[0];
}

function stateOf(token: string): 'current' | 'expired' | 'malformed' {
  try {
    const { exp } = decodeJwt(token);
    return typeof exp === 'number' && exp <= Date.now() / 1000 ? 'expired' : 'current';
  } catch (error) {
    if (error instanceof errors.JWTInvalid) return 'malformed';
    throw error;
  }
}
