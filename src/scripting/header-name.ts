/** Restores the conventional capitalization of HTTP header names, which arrive in lowercase. */

/** Names that do not simply capitalize the letter after each hyphen. */
const ODD: ReadonlyMap<string, string> = new Map(
  [
    'Sec-WebSocket-Accept',
    'Sec-WebSocket-Extensions',
    'Sec-WebSocket-Key',
    'Sec-WebSocket-Protocol',
    'Sec-WebSocket-Version',
    'DNT',
    'ETag',
    'TE',
    'WWW-Authenticate',
  ].map((name) => [name.toLowerCase(), name]),
);

/** Converts `user-agent` to `User-Agent`. */
export function headerName(lowerCase: string): string {
  return ODD.get(lowerCase) ?? lowerCase.replace(/(?<=^|-)[a-z]/g, (letter) => letter.toUpperCase());
}
