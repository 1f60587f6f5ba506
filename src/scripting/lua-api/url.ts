/**
 * `mix.parse_url`: the parts of a URL or relative reference (RFC 3986), one character per byte as in text.ts. Their names and what each
 * holds are those of Go's net/url, which CONNMIX' scripts know.
 */
import { LuaApiError } from './refused.js';
import { MAX_QUERY_BYTES, parseStr, percentDecode, type QueryTable } from './text.js';

/** A part that is not there is the empty string; `host` keeps its port, as in `example.com:8080`. */
export interface UrlParts {
  readonly scheme: string;
  /** What follows the scheme where that is no path: `ann@example.com` of a `mailto:`. */
  readonly opaque: string;
  readonly user: string;
  readonly host: string;
  readonly path: string;
  /** As it was written, where writing `path` in the usual way would give something else. */
  readonly raw_path: string;
  /** Whether it ends with a `?` that nothing follows. */
  readonly force_query: boolean;
  readonly raw_query: string;
  readonly query: QueryTable;
  readonly fragment: string;
  /** As `raw_path`. */
  readonly raw_fragment: string;
}

/** Bytes that need no escape (RFC 3986, sections 3.3 and 3.5, as Go reads them). */
const PLAIN_IN_PATH = /[A-Za-z0-9\-_.~$&+,/:;=@]/;
const PLAIN_IN_FRAGMENT = /[A-Za-z0-9\-_.~$&+,/:;=?@!()*]/;

/** RFC 3986 appendix B. */
const PARTS = /^(?:([^:/?#]+):)?(?:\/\/([^/?#]*))?([^?#]*)(?:\?([^#]*))?(?:#([\s\S]*))?$/;

export function parseUrl(text: string): UrlParts | LuaApiError {
  if (text.length > MAX_QUERY_BYTES) return new LuaApiError(`more than ${MAX_QUERY_BYTES} bytes`);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what this refuses
  const control = /[\x00-\x20\x7f]/.exec(text);
  if (control !== null)
    return new LuaApiError(`a URL must not contain byte ${control[0].charCodeAt(0)}, write it as %xx`);
  if (/%(?![0-9a-fA-F]{2})/.test(text)) return new LuaApiError('"%" must be followed by two hex digits');
  const [, scheme = '', authority, rest = '', query, rawFragment = ''] = PARTS.exec(text) ?? [];
  if (scheme !== '' && !/^[A-Za-z][A-Za-z0-9+.-]*$/.test(scheme)) {
    return new LuaApiError(`"${scheme}" is not a scheme: letters, digits, "+", "-" and "." after a letter`);
  }
  const at = (authority ?? '').lastIndexOf('@');
  const host = (authority ?? '').slice(at + 1);
  const hostProblem = checkHost(host);
  if (hostProblem !== null) return new LuaApiError(hostProblem);
  const values = parseStr(query ?? '');
  if (values instanceof LuaApiError) return values;
  const isOpaque = scheme !== '' && authority === undefined && rest !== '' && !rest.startsWith('/');
  const path = isOpaque ? NO_PART : part(rest, PLAIN_IN_PATH);
  const fragment = part(rawFragment, PLAIN_IN_FRAGMENT);
  return {
    scheme: scheme.toLowerCase(),
    opaque: isOpaque ? rest : '',
    user: at < 0 ? '' : percentDecode((authority ?? '').slice(0, at), false),
    host,
    path: path.decoded,
    raw_path: path.raw,
    force_query: query === '',
    raw_query: query ?? '',
    query: values,
    fragment: fragment.decoded,
    raw_fragment: fragment.raw,
  };
}

/** The query of a whole URL, or of its path and query as a request has them; any other text is a query already. */
export function queryOf(text: string): string {
  if (!/^([A-Za-z][A-Za-z0-9+.-]*:\/\/|\/)/.test(text)) return text;
  return PARTS.exec(text)?.[4] ?? '';
}

interface Part {
  readonly decoded: string;
  readonly raw: string;
}

const NO_PART: Part = { decoded: '', raw: '' };

function part(written: string, plain: RegExp): Part {
  const decoded = percentDecode(written, false);
  const usual = decoded.replace(/[\s\S]/g, (byte) =>
    plain.test(byte) ? byte : `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  );
  return { decoded, raw: usual === written ? '' : written };
}

function checkHost(host: string): string | null {
  const match = /^(\[[0-9a-fA-F:.]+(?:%25[^\]]+)?\]|[^:[\]]*)(?::([0-9]*))?$/.exec(host);
  if (match === null) return `"${host}" is not a host with an optional port`;
  if (match[2] !== undefined && Number(match[2]) > 65535) return `port ${match[2]} is above 65535`;
  return null;
}
