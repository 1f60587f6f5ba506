/** Checks the RESP2 encoder against redis-parser. */

import t from 'tap';
import { encodeMessage, encodeReply, Line, Push, type Reply } from '../../../../src/adapters/redis/resp/encoder.js';
import fc from '../../../support/property.js';
import { parseReplies } from '../parse-replies.js';

const bytes = fc.uint8Array({ maxLength: 20 }).map((array) => Buffer.from(array));
const { reply } = fc.letrec<{ reply: Reply }>((tie) => ({
  reply: fc.oneof(
    { maxDepth: 3, withCrossShrink: true },
    fc.maxSafeInteger(),
    fc.string({ unit: 'binary', maxLength: 10 }),
    bytes,
    fc.constant(null),
    fc.string().map((text) => new Line('+', text)),
    fc.array(tie('reply'), { maxLength: 4 }),
    fc.array(tie('reply'), { maxLength: 4 }).map((items) => new Push(items)),
    fc.array(fc.tuple(fc.string(), tie('reply')), { maxLength: 3 }).map((rows) => new Map(rows)),
  ),
}));

/** Returns the value that a RESP2 client should decode. */
function read(value: Reply): unknown {
  if (value instanceof Line) return Buffer.from(value.text.replace(/[\r\n]+/g, ' '));
  if (value instanceof Push) return value.items.map(read);
  if (value instanceof Map) return [...value].flat().map(read);
  if (Array.isArray(value)) return value.map(read);
  return typeof value === 'string' ? Buffer.from(value) : value;
}

t.test('RESP encoder: redis-parser decodes any reply correctly', async (t) => {
  await fc.assert(
    fc.property(fc.array(reply, { maxLength: 4 }), (replies) => {
      t.strictSame(parseReplies(replies.map((one) => encodeReply(one, 2))), replies.map(read));
    }),
    { numRuns: 500 },
  );
});

t.test('RESP encoder: redis-parser decodes any message push correctly', async (t) => {
  await fc.assert(
    fc.property(fc.option(bytes), bytes, bytes, (pattern, channel, data) => {
      const name = pattern === null ? 'message' : 'pmessage';
      const expected = [Buffer.from(name), ...(pattern === null ? [] : [pattern]), channel, data];
      const [matched, heard] = [pattern?.toString('latin1') ?? null, channel.toString('latin1')];
      t.strictSame(parseReplies([encodeMessage(name, matched, heard, data, 2)]), [expected]);
    }),
    { numRuns: 500 },
  );
});

t.test('RESP encoder: replaces line breaks in an error', async (t) => {
  t.match(parseReplies([encodeReply(new Line('-', 'ERR a\r\n:1\r\nb'), 2)]), [{ message: 'ERR a :1 b' }]);
});
