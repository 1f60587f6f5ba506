/** Finds script files that an editor did not save as UTF-8. */
import { isUtf8 } from 'node:buffer';
import { COMMENT_OR_STRING } from '../../access/lua-source.js';

/**
 * Returns a warning for the first line with invalid UTF-8 outside a comment, or null. This is not an error, because a TCP
 * protocol can use another encoding.
 */
export function encodingWarning(name: string, text: Buffer): string | null {
  if (isUtf8(text)) return null;
  const line = text
    .toString('latin1')
    .replace(COMMENT_OR_STRING, (token) => (token.startsWith('--') ? token.replace(/[^\n]/g, '') : token))
    .split('\n')
    .findIndex((code) => !isUtf8(Buffer.from(code, 'latin1')));
  if (line < 0) return null;
  return `${name}:${line + 1}: this line is not valid UTF-8, so its strings cannot be sent as text or encoded as JSON; save the file as UTF-8`;
}
