/** What a channel's name may be (docs/lua.md "Connection"): 1 to 1,024 bytes of UTF-8 without white space or control characters. */

const MAX_BYTES = 1024;
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what this refuses
const REFUSED = /[\s\u0000-\u001f\u007f-\u009f]/u;
/** Half of a surrogate pair, which has no UTF-8. */
const HALF = /\p{Surrogate}/u;

/** For names that come as bytes. */
export const NOT_UTF8 = 'a channel must be UTF-8';

/** Nearly every name: ASCII without white space and control characters. Not by an expression, which takes ten times as long. */
function isPlain(name: string): boolean {
  for (let i = 0; i < name.length; i++) {
    const unit = name.charCodeAt(i);
    if (unit <= 0x20 || unit >= 0x7f) return false;
  }
  return name.length > 0 && name.length <= MAX_BYTES;
}

/** Why `name` cannot be a channel, in words for the caller's error; null when it can. */
export function validateChannelName(name: unknown): string | null {
  if (typeof name !== 'string') return `a channel must be a string, not ${name === null ? 'null' : typeof name}`;
  if (isPlain(name)) return null;
  if (name.length === 0) return 'a channel must not be empty';
  if (name.length > MAX_BYTES || utf8Length(name) > MAX_BYTES) {
    return `a channel may have at most ${MAX_BYTES} bytes, ${JSON.stringify(`${name.slice(0, 24)}…`)} has ${utf8Length(name)}`;
  }
  if (HALF.test(name)) return NOT_UTF8;
  if (REFUSED.test(name))
    return `a channel must not contain white space or control characters: ${JSON.stringify(name)}`;
  return null;
}

/** Bytes of `text` in UTF-8, without encoding it. */
export function utf8Length(text: string): number {
  let bytes = text.length;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) continue;
    bytes += unit < 0x800 ? 1 : 2;
    // A pair of surrogates has four bytes together; a half without the other one is written as U+FFFD, which has three.
    if ((unit & 0xfc00) === 0xd800 && (text.charCodeAt(i + 1) & 0xfc00) === 0xdc00) i++;
  }
  return bytes;
}
