/** Decodes text files as editors and shells save them: UTF-8 or UTF-16, with or without a byte order mark. */

import { isUtf8 } from 'node:buffer';
import { encodingOf } from '../../runtime/text-encoding.js';

/** Returns the text without its byte order mark. Throws an error that names the line if the encoding is not supported. */
export function decodeText(bytes: Buffer): string {
  const encoding = encodingOf(bytes);
  if (encoding === 'utf-8' && !isUtf8(bytes))
    throw new Error(`line ${firstInvalidLine(bytes)} is not valid UTF-8; save the file as UTF-8`);
  const text = decodeOrNull(bytes, encoding);
  // A UTF-32 file that is decoded as UTF-16 contains NUL characters.
  if (text === null || (encoding !== 'utf-8' && text.includes('\0')))
    throw new Error('it is neither valid UTF-8 nor valid UTF-16; save the file as UTF-8');
  // Some tools add a second mark, and TextDecoder removes only one.
  return text.replace(/^\ufeff+/, '');
}

/** Returns the content of a secret file without leading blank lines and trailing white space. */
export function decodeSecret(bytes: Buffer): string {
  const lines = decodeText(bytes).split(/(?<=\n|\r(?!\n))/);
  const hasText = (line: string) => line.trim() !== '';
  const content = lines.slice(lines.findIndex(hasText), lines.findLastIndex(hasText) + 1);
  return content.join('').replace(/[ \t\r\n]+$/, '');
}

function decodeOrNull(bytes: Buffer, encoding: string): string | null {
  const decoder = new TextDecoder(encoding, { fatal: true });
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

function firstInvalidLine(bytes: Buffer): number {
  const lines = bytes.toString('latin1').split(/\r\n?|\n/);
  return lines.findIndex((line) => !isUtf8(Buffer.from(line, 'latin1'))) + 1;
}
