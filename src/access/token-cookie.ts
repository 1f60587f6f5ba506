/**
 * Reads a client's token from the cookie that `clients.token.cookie` names. A browser also attaches cookies to requests that other
 * sites cause, so the cookie counts only if the request comes from an allowed page.
 */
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
    const token = cookieValue(header('Cookie') ?? '', this.name);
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

/** Returns the first cookie of this name, which is the one with the longest path (RFC 6265, 5.4), or an empty string. */
function cookieValue(cookies: string, name: string): string {
  const pair = cookies
    .split(';')
    .map((one) => one.trim())
    .find((one) => one.startsWith(`${name}=`));
  return pair?.slice(name.length + 1).replace(/^"(.*)"$/, '$1') ?? '';
}
