/** Parses the `url` option. */

export interface Address {
  /** The HTTP address, without a trailing slash. */
  readonly url: string;
  /** True if the user wrote `ws://` or `wss://`. */
  readonly usesSocket: boolean;
}

const LOOPBACK = /^(127(\.\d+){3}|0\.0\.0\.0|\[::1?\]|(.+\.)?localhost\.?)$/;

export const isLoopback = ({ hostname }: URL): boolean => LOOPBACK.test(hostname);

export function parseAddress(text: string): Address {
  const url = URL.canParse(text) ? new URL(text) : null;
  const isValid = url !== null && /^(http|ws)s?:$/.test(url.protocol) && url.search === '' && url.hash === '';
  // A password with a character such as "/" makes the address invalid, and must not appear in the message below.
  if (isValid ? url.username || url.password : /@/.test(text))
    throw new TypeError('url must not contain credentials; use user and password');
  if (!isValid) {
    const withoutQuery = String(text).replace(/([?#]).*/s, '$1…');
    throw new TypeError(`url must be an address such as http://127.0.0.1:6789, but is "${withoutQuery}"`);
  }
  return { url: url.href.replace(/^ws/, 'http').replace(/\/+$/, ''), usesSocket: url.protocol.startsWith('ws') };
}
