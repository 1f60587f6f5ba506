/** Compares the hand-written stream codecs with protobufjs. */
import { fileURLToPath } from 'node:url';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import t from 'tap';
import type { SubscribeResult } from '../../../src/api/backend-subscriptions.js';
import {
  decodePublish,
  encodeBeginning,
  encodeGap,
  encodeMessage,
  encodeReply,
  type RequestId,
} from '../../../src/api/grpc/codec.js';
import { type Batch, type Framed, FramedWriter } from '../../../src/api/grpc/framed-writer.js';
import { serializeBatch } from '../../../src/api/grpc/grpc-js-internals.js';
import { ERRORS, type ErrorName, MeshError } from '../../../src/errors.js';
import { ByteReader } from '../../../src/wire/protobuf.js';
import fc from '../../support/property.js';

const PROTO = fileURLToPath(new URL('../../../proto/lumesh.proto', import.meta.url));
const service = loadSync(PROTO, { longs: String, defaults: true })['lumesh.v1.Lumesh'] as ServiceDefinition;
const { PublishStream, Subscribe } = service;

const uint64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const bytes = fc.uint8Array({ maxLength: 300 });
const text = fc.string({ unit: 'grapheme', maxLength: 200 });

function numberOf(id: RequestId): bigint {
  if (typeof id === 'number') return BigInt(id);
  return id.reduceRight((value, byte) => (value << 7n) | BigInt(byte & 0x7f), 0n);
}

function readReply(reply: Framed): object {
  const bytes = Buffer.alloc(reply.length);
  reply.copy(bytes, 0);
  return PublishStream.responseDeserialize(bytes);
}

const readPublish = (bytes: Buffer) => decodePublish(new ByteReader(bytes));

t.test('gRPC codec: decodes any PublishRequest that protobufjs encodes', async (t) => {
  await fc.assert(
    fc.property(text, bytes, fc.boolean(), uint64, text, text, (channel, data, binary, id, key, traceparent) => {
      const request = { channel, data: Buffer.from(data), binary, id: String(id), key, traceparent };
      const read = readPublish(PublishStream.requestSerialize(request) as Buffer);
      return (
        read.channel === channel &&
        Buffer.compare(read.data, data) === 0 &&
        read.binary === binary &&
        numberOf(read.id) === id &&
        read.idempotencyKey === (key || undefined) &&
        read.traceparent === (traceparent || undefined)
      );
    }),
  );
  t.pass('the property holds');
});

t.test('gRPC codec: rejects invalid UTF-8 but accepts U+FFFD', async (t) => {
  const bytes = PublishStream.requestSerialize({ channel: 'a\ufffd', key: 'k' }) as Buffer;
  t.match(readPublish(bytes), { channel: 'a\ufffd', idempotencyKey: 'k' });
  for (const at of [bytes.indexOf('a'), bytes.indexOf('k')]) {
    const wrong = Buffer.from(bytes);
    wrong[at] = 0xff;
    t.throws(() => readPublish(wrong), { message: 'a string is not valid UTF-8' });
  }
});

t.test('gRPC codec: protobufjs decodes any encoded PublishReply', async (t) => {
  const kinds = Object.keys(ERRORS) as ErrorName[];
  const error = fc.option(
    fc.record({
      kind: fc.constantFrom(...kinds),
      message: text,
      retryAfter: fc.option(fc.nat(100), { nil: undefined }),
    }),
  );
  const counts = fc.record({
    kind: fc.constant('accepted'),
    success: fc.maxSafeInteger().map(Math.abs),
    fail: fc.nat(),
    unconfirmed: fc.array(text),
  });
  await fc.assert(
    fc.property(uint64, error, counts, (id, problem, result) => {
      const request = readPublish(PublishStream.requestSerialize({ id: String(id) }) as Buffer);
      const failed = problem && new MeshError(problem.kind, problem.message, problem.retryAfter);
      const expected = failed ? { success: 0, fail: 0, unconfirmed: [] } : result;
      const reply = readReply(encodeReply(request.id, failed, expected)) as Record<string, unknown>;
      t.match(reply, { success: `${expected.success}`, fail: `${expected.fail}`, id: `${id}` });
      t.strictSame(reply.unconfirmed, expected.unconfirmed);
      if (failed === null) t.equal(reply.error, null);
      else {
        const retryAfterMs = String((problem?.retryAfter ?? 0) * 1000);
        t.strictSame(reply.error, { code: failed.code, name: failed.kind, message: failed.message, retryAfterMs });
      }
    }),
    { numRuns: 50 },
  );
});

t.test('gRPC codec: protobufjs decodes any encoded Message', async (t) => {
  await fc.assert(
    fc.property(text, bytes, fc.boolean(), fc.option(text), (channel, data, binary, pattern) => {
      const read = Subscribe.responseDeserialize(encodeMessage({ channel, data, binary }, pattern)) as {
        channel: string;
        data: Buffer;
        binary: boolean;
        pattern: string;
      };
      return (
        read.channel === channel &&
        Buffer.compare(read.data, data) === 0 &&
        read.binary === binary &&
        read.pattern === (pattern ?? '')
      );
    }),
  );
  t.pass('the property holds');
});

t.test('gRPC codec: keys, positions, gaps and recovery results match protobufjs', async (t) => {
  const position = { epoch: '1k2f9x-3', offset: 57 };
  const request = (fields: object) => readPublish(PublishStream.requestSerialize(fields) as Buffer);
  t.equal(request({ channel: 'c', key: 'ü1', id: '7' }).idempotencyKey, 'ü1');
  t.match(request({ channel: 'c', key: '' }), { idempotencyKey: undefined, data: { length: 0 } });
  const result = { kind: 'accepted', success: 1, fail: 0, unconfirmed: [], position };
  const { id } = request({ id: '9' });
  t.match(readReply(encodeReply(id, null, result)), { position: '1k2f9x-3:57', id: '9' });
  const message = { channel: 'c', data: Buffer.from('x'), binary: false, position };
  t.match(Subscribe.responseDeserialize(encodeMessage(message, null)), { position: '1k2f9x-3:57', began: null });
  const gap = (pattern: string | null) => Subscribe.responseDeserialize(encodeGap('c', pattern));
  t.match(gap(null), { channel: 'c', gap: true, pattern: '', began: null });
  t.match(gap('c*'), { channel: 'c', gap: true, pattern: 'c*' });
  const began = (beginning: SubscribeResult) => Subscribe.responseDeserialize(encodeBeginning('c', beginning));
  t.match(began({ position, recovered: true, reason: null }), {
    channel: 'c',
    began: { position: '1k2f9x-3:57', recovered: true, reason: '' },
  });
  t.match(began({ position: null, recovered: false, reason: 'no_history' }), {
    began: { position: '', recovered: false, reason: 'no_history' },
  });
});

t.test('FramedWriter: frames each message and splits large batches', async (t) => {
  const written: Buffer[] = [];
  const done: (() => void)[] = [];
  const sink = {
    write(message: unknown, callback: () => void) {
      // Mimic how grpc-js uses the result of responseSerialize.
      const batch = serializeBatch(message as Batch);
      const output = Buffer.allocUnsafe(batch.byteLength + 5);
      output.writeUInt8(0, 0);
      output.writeUInt32BE(batch.byteLength, 1);
      batch.copy(output, 5);
      written.push(output);
      done.push(callback);
      return true;
    },
  };
  const writer = new FramedWriter(sink, () => {});
  writer.add(Buffer.from('one'));
  writer.add(Buffer.from(''));
  writer.add(Buffer.alloc(200_000, 1));
  writer.add(Buffer.alloc(200_000, 2));
  writer.add(Buffer.from('last'));
  await new Promise(setImmediate);
  t.equal(written.length, 1, 'only one write is in flight');
  t.equal(written[0].length, 5 + 3 + 5 + 2 * 200_005);
  t.strictSame(written[0].subarray(0, 14), Buffer.from('\0\0\0\0\x03one\0\0\0\0\0\0'));
  t.notOk(writer.isIdle);
  done[0]();
  t.strictSame(written[1], Buffer.from('\0\0\0\0\x04last'));
  done[1]();
  t.ok(writer.isIdle);
  t.equal(writer.queuedBytes, 0);
});
