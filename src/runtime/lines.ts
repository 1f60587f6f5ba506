/** Splits a stream into lines. */
import type { Readable } from 'node:stream';

/**
 * Calls `onLine` for each line of a UTF-8 stream, without its LF or CRLF. `readline` also ends a line at U+2028
 * and U+2029, which JSON allows inside a string.
 */
export function forEachLine(input: Readable, onLine: (line: string) => void): Readable {
  let unfinished = '';
  input.setEncoding('utf8').on('data', (text: string) => {
    const lines = text.split('\n');
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? '';
    for (const line of lines) onLine(line.replace(/\r$/, ''));
  });
  return input.on('end', () => unfinished !== '' && onLine(unfinished));
}
