import { deflateSync, gzipSync } from 'node:zlib';
import t from 'tap';
import { GrpcFrameDecoder } from '../../../src/api/grpc/frame-decoder.js';

function framed(message: Buffer, compressed = 0): Buffer {
  const head = Buffer.from([compressed, 0, 0, 0, 0]);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

function all(messages: GrpcFrameDecoder): string[] {
  const got: string[] = [];
  while (messages.isReady) {
    const message = messages.next();
    if (message !== null) got.push(message.bytes.toString('utf8', message.at, message.end));
  }
  return got;
}

t.test('GrpcFrameDecoder: counts the memory overhead of small chunks', async (t) => {
  const messages = new GrpcFrameDecoder(1000, 'identity');
  for (let i = 0; i < 100; i++) messages.push(Buffer.alloc(1));
  t.ok(messages.memoryBytes > 10_000);
});

t.test('GrpcFrameDecoder: decodes the same messages for any chunk size', async (t) => {
  const texts = ['', 'a', 'b'.repeat(300), '', 'c'];
  const bytes = Buffer.concat(texts.map((text) => framed(Buffer.from(text))));
  for (const size of [1, 2, 5, 7, 100, bytes.length]) {
    const messages = new GrpcFrameDecoder(1000, 'identity');
    const got: string[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      messages.push(bytes.subarray(at, at + size));
      got.push(...all(messages));
    }
    t.strictSame(got, texts, `chunks of ${size} bytes`);
  }
});

t.test('GrpcFrameDecoder: decompresses messages and limits their decompressed size', async (t) => {
  const text = 'x'.repeat(1000);
  for (const [encoding, compress] of [['gzip', gzipSync] as const, ['deflate', deflateSync] as const]) {
    const messages = new GrpcFrameDecoder(1000, encoding);
    messages.push(framed(compress(text), 1));
    t.strictSame(all(messages), [text], encoding);
    messages.push(framed(compress(`${text}x`), 1));
    t.throws(() => messages.next(), { message: /exceeds 1000 bytes/ });
  }
  for (const encoding of ['snappy', 'constructor']) {
    const other = new GrpcFrameDecoder(1000, encoding);
    other.push(framed(Buffer.from('x'), 1));
    t.throws(() => other.next(), { message: `encoding "${encoding}"; expected one of identity,gzip,deflate` });
  }
});
