import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { forEachLine } from '../../src/runtime/lines.js';

t.test('forEachLine: splits only at LF and CRLF, wherever the chunks end', async (t) => {
  const bytes = Buffer.from('a\u2028b\u2029c\r\n\né\nlast');
  for (const size of [1, 2, bytes.length]) {
    const [input, lines] = [new PassThrough(), []];
    forEachLine(input, (line) => lines.push(line));
    for (let at = 0; at < bytes.length; at += size) input.write(bytes.subarray(at, at + size));
    await once(input.end(), 'end');
    t.strictSame(lines, ['a\u2028b\u2029c', '', 'é', 'last']);
  }
});
