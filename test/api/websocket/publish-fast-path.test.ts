import t from 'tap';
import { VERSION_1 } from '../../../src/api/v1/websocket.js';
import { JSON_RPC } from '../../../src/api/v2/json-rpc.js';
import fc from '../../support/property.js';

/** Parses the request with JSON.parse, for comparison. */
function general(text: string) {
  const { m, p, i } = JSON.parse(text);
  t.equal(m, 'mesh.publish');
  return { channel: p.c, data: p.d, id: i ?? null };
}

const quick = (text: string) => {
  const read = VERSION_1.fastPath.parse(Buffer.from(text));
  return read === null ? null : { channel: read.channel, data: Buffer.from(read.data).toString(), id: read.id };
};

t.test('Publish fast path: parses the common request form', async (t) => {
  const text = '{"m":"mesh.publish","p":{"c":"user:1001","d":"Hello,Wörld!"},"i":12345}';
  t.strictSame(quick(text), { channel: 'user:1001', data: 'Hello,Wörld!', id: 12345 });
  t.strictSame(quick('{"m":"mesh.publish","p":{"c":"c","d":""}}'), { channel: 'c', data: '', id: null });
});

t.test('Publish fast path: agrees with JSON.parse on every request that it accepts', async (t) => {
  const word = fc.oneof(fc.string({ unit: 'grapheme' }), fc.string({ unit: 'grapheme-ascii' }));
  const id = fc.oneof(fc.constant(undefined), fc.nat(), fc.maxSafeInteger(), fc.string(), fc.constant(0));
  let common = 0;
  await fc.assert(
    fc.property(word, word, id, (c, d, i) => {
      const text = JSON.stringify({ m: 'mesh.publish', p: { c, d }, i });
      const read = quick(text);
      if (read === null) return true;
      common++;
      return JSON.stringify(read) === JSON.stringify(general(text));
    }),
    { numRuns: 2000 },
  );
  t.ok(common > 200, `${common} of 2000 requests took the fast path`);
});

t.test('Publish fast path: encodes responses exactly as JSON.stringify does', async (t) => {
  const number = fc.oneof(fc.nat(20), fc.maxSafeInteger().map(Math.abs));
  await fc.assert(
    fc.property(fc.array(fc.tuple(number, number, number), { minLength: 1 }), (answers) =>
      answers.every(
        ([s, f, i]) =>
          Buffer.from(VERSION_1.fastPath.encodeResponse(s, f, i)).toString() ===
          JSON.stringify({ E: null, r: { s, f }, i }),
      ),
    ),
  );
  t.pass('the property holds');
});

t.test('Publish fast path: declines requests in any other form', async (t) => {
  const text = '{"m":"mesh.publish","p":{"c":"user","d":"data"},"i":12}';
  t.ok(quick(text));
  await fc.assert(
    fc.property(fc.nat(text.length - 1), fc.string({ maxLength: 2 }), (at, put) => {
      const changed = text.slice(0, at) + put + text.slice(at + 1);
      const read = quick(changed);
      if (read === null) return true;
      // If the fast path accepts the text, JSON.parse must give the same result.
      return JSON.stringify(read) === JSON.stringify(general(changed));
    }),
    { numRuns: 2000 },
  );
  for (const odd of [
    '{"m":"mesh.publish","p":{"c":"a","d":"b\\n"},"i":1}',
    '{"m":"mesh.publish","p":{"c":"a","d":"b"},"i":01}',
    '{"m":"mesh.publish","p":{"c":"a","d":"b"},"i":1.5}',
    '{"m":"mesh.publish","p":{"c":"a","d":"b"},"i":}',
    '{"m":"mesh.publish","p":{"c":"a","d":"b"},"i":1234567890123456}',
    '{"m":"mesh.publish","p":{"c":"a","d":"b"}',
    '{"m":"mesh.publish","p":{"c":"a","d":"b',
    '{"m":"mesh.publish","p":{"c":"a","d":"b\u0001"}}',
    '',
  ]) {
    t.equal(quick(odd), null, odd);
  }
});

t.test('Publish fast path: agrees with the general path of version 2', async (t) => {
  const word = fc.string({ unit: 'grapheme-ascii' });
  let common = 0;
  await fc.assert(
    fc.property(word, word, fc.nat(), fc.maxSafeNat(), fc.maxSafeNat(), (channel, data, id, delivered, failed) => {
      const receipt = JSON_RPC.receipt({ delivered, failed, unconfirmed: [], position: null, duplicate: false });
      if (
        Buffer.from(JSON_RPC.fastPath.encodeResponse(delivered, failed, id)).toString() !==
        JSON_RPC.result(receipt, `${id}`)
      )
        return false;
      const read = JSON_RPC.fastPath.parse(
        Buffer.from(JSON.stringify({ jsonrpc: '2.0', method: 'publish', params: { channel, data }, id })),
      );
      if (read === null) return true;
      common++;
      return read.channel === channel && Buffer.from(read.data).toString() === data && read.id === id;
    }),
    { numRuns: 500 },
  );
  t.ok(common > 200, `${common} of 500 requests took the fast path`);
});
