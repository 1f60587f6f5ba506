/** Continues test/adapters/redis/resp/parser.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { ProtocolError, RespParser } from '../../../../../src/adapters/redis/resp/parser.js';
import { parseReplies } from '../../../../adapters/redis/parse-replies.js';
import { BOUNDS, request } from '../../../../adapters/redis/resp/requests.js';
import fc from '../../../../support/property.js';

/** Parses the chunks with redis-parser, up to the first value that is not a request. */
function readByOthers(pieces: readonly Buffer[]): string[][] {
  const replies = parseReplies(pieces);
  const isRequest = (reply: unknown): reply is Buffer[] => Array.isArray(reply) && reply.every(Buffer.isBuffer);
  const end = replies.findIndex((reply) => !isRequest(reply));
  const requests = (end < 0 ? replies : replies.slice(0, end)) as Buffer[][];
  return requests.filter(({ length }) => length > 0).map((request) => request.map((word) => word.toString('latin1')));
}

t.test('RespParser: agrees with redis-parser on corrupted input', async (t) => {
  const word = fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes));
  const requests = fc.array(fc.array(word, { minLength: 1, maxLength: 5 }), { minLength: 1, maxLength: 5 });
  const breaks = fc.array(fc.tuple(fc.nat(), fc.constantFrom(...Buffer.from('*$:+-\r\n0129x'))), { maxLength: 2 });
  let compared = 0;
  await fc.assert(
    fc.property(requests, breaks, fc.nat(), (all, changes, cut) => {
      const bytes = Buffer.concat(all.map((one) => request(...one)));
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
      const pieces = [bytes.subarray(0, cut % bytes.length), bytes.subarray(cut % bytes.length)];
      const own: string[][] = [];
      const reader = new RespParser();
      try {
        for (const piece of pieces) {
          reader.push(piece);
          for (let next = reader.next(BOUNDS); next !== null; next = reader.next(BOUNDS))
            own.push(next.map((part) => part.toString('latin1')));
        }
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
      }
      const others = readByOthers(pieces);
      const both = Math.min(own.length, others.length);
      compared += both;
      t.strictSame(own.slice(0, both), others.slice(0, both));
    }),
    { numRuns: 2000 },
  );
  t.ok(compared > 2000, `both parsers read ${compared} requests`);
});
