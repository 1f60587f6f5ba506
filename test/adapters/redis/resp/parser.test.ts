import t from 'tap';
import { OVERSIZED, ProtocolError, RespParser, splitInline } from '../../../../src/adapters/redis/resp/parser.js';
import fc from '../../../support/property.js';
import { BOUNDS, request } from './requests.js';

/** Parses all requests in the chunks, as latin1 text. */
function readAll(pieces: readonly Buffer[], bounds = BOUNDS): string[][] {
  const reader = new RespParser();
  const found: string[][] = [];
  for (const piece of pieces) {
    reader.push(piece);
    for (let next = reader.next(bounds); next !== null; next = reader.next(bounds))
      found.push(next.map((word) => word.toString('latin1')));
  }
  return found;
}

t.test('RespParser: returns the same requests however the input is split', async (t) => {
  const word = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes));
  const words = fc.array(word, { minLength: 1, maxLength: 6 });
  await fc.assert(
    fc.property(
      fc.array(words, { maxLength: 6 }),
      fc.array(fc.integer({ min: 1, max: 50 }), { maxLength: 60 }),
      (all, cuts) => {
        const bytes = Buffer.concat(all.map((one) => request(...one)));
        const pieces: Buffer[] = [];
        let at = 0;
        for (const cut of cuts) {
          pieces.push(bytes.subarray(at, at + cut));
          at += cut;
        }
        pieces.push(bytes.subarray(at));
        t.strictSame(
          readAll(pieces.filter((piece) => piece.length > 0)),
          all.map((one) => one.map((word) => word.toString('latin1'))),
        );
      },
    ),
  );
});

t.test('RespParser: parses inline commands and skips blank lines and empty arrays', async (t) => {
  t.strictSame(readAll([Buffer.from("PING\r\n\r\n*0\r\n*-1\r\n  echo \"a b\\x41\\n\" 'it\\'s'\n")]), [
    ['PING'],
    ['echo', 'a bA\n', "it's"],
  ]);
  t.throws(() => splitInline(Buffer.from('echo "half')), { message: 'unbalanced quotes in request' });
  t.throws(() => splitInline(Buffer.from('echo "a"b')), { message: 'unbalanced quotes in request' });
});

t.test("RespParser: rejects invalid RESP with Redis's error messages", async (t) => {
  const TOO_LONG = 'invalid bulk length: the request limit is 20000 bytes';
  const cases: readonly [string, string][] = [
    ['*3\r\n$3\r\nSET\r\n$1\r\nx\r\n$2097152000\r\n', TOO_LONG],
    ['*1\r\n$-10\r\n', 'invalid bulk length'],
    ['*3\r\n$3\r\nSET\r\n:1\r\n', "expected '$', got ':'"],
    ['*9223372036854775808\r\n', 'invalid multibulk length'],
    ['*x\r\n', 'invalid multibulk length'],
    ['*1\r\n$9223372036854775807\r\n', TOO_LONG],
    ['*1\r\n$4\r\nPINGxx', 'expected CRLF after bulk string'],
    [`*1\r\n$${'1'.repeat(70_000)}`, 'too big bulk count string'],
    ['x'.repeat(70_000), 'too big inline request'],
    ['*2\rx', 'expected LF after CR'],
  ];
  for (const [bytes, message] of cases) {
    const reader = new RespParser();
    reader.push(Buffer.from(bytes));
    t.throws(() => reader.next(BOUNDS), new ProtocolError(message), bytes.slice(0, 40));
  }
});

t.test('RespParser: counts the memory overhead of empty arguments', async (t) => {
  const reader = new RespParser();
  reader.push(Buffer.from(`*101\r\n${'$0\r\n\r\n'.repeat(100)}`));
  t.equal(reader.next({ ...BOUNDS, maxArguments: 200 }), null);
  t.ok(reader.bufferedBytes > 10_000);
});

t.test('RespParser: parses a large argument that arrives one byte at a time', async (t) => {
  const large = Buffer.alloc(9_000, 'x');
  const bytes = request('publish', 'c', large);
  const pieces = Array.from({ length: bytes.length }, (_, i) => bytes.subarray(i, i + 1));
  t.strictSame(readAll(pieces)[0][2].length, 9_000);
});

t.test('RespParser: does not confuse a command name with a similar previous one', async (t) => {
  const names = ['PUBLISH', 'PUBLISH', 'PUB', 'PUBLISH', 'PUBLISHED', '', 'publish', 'PUBLISH'];
  t.strictSame(
    readAll([Buffer.concat(names.map((name) => request(name, 'c')))]),
    names.map((name) => [name, 'c']),
  );
});

t.test('RespParser: discards an oversized request without buffering it, however the bytes are split', async (t) => {
  const bounds = { maxArguments: 10, maxBulk: 20, maxRequest: 30, maxDiscardedBulk: 1000 };
  const bytes = Buffer.concat([
    request('PUBLISH', 'a', '\r\n'.repeat(400)),
    request('PUBLISH', 'x'.repeat(21), ''),
    request('PUBLISH', 'x'.repeat(20), 'y'.repeat(20)),
    request('PING'),
  ]);
  for (const size of [1, 2, 3, 7, 100, bytes.length]) {
    const reader = new RespParser();
    const found: string[] = [];
    let mostKept = 0;
    for (let at = 0; at < bytes.length; at += size) {
      reader.push(bytes.subarray(at, at + size));
      for (let next = reader.next(bounds); next !== null; next = reader.next(bounds))
        found.push(next === OVERSIZED ? 'oversized' : next.join(' '));
      if (at > 100 && at < 700) mostKept = Math.max(mostKept, reader.bufferedBytes);
    }
    t.strictSame(found, ['oversized', 'oversized', 'oversized', 'PING']);
    t.equal(mostKept, 0);
  }
});
