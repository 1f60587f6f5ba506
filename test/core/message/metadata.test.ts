import t from 'tap';
import { decodeMetadata, encodeMetadata, fieldOf } from '../../../src/core/message/codec.js';
import { backendView, clientView, copyView } from '../../../src/core/message/views.js';

const sender = { user: 'a"b', client: '7' };
const senderInfo = { connection: '{"id": 9007199254740993}', channel: 'null' };
const tags = { retryOf: '"},"deadLetter":{' };
const source = { channel: 'c', position: 'e-1:2' };
const failure = { ...source, consumer: 'w', attempts: 3, error: 'secret' };
const all = { exclude: '5', sender, senderInfo, tags, source, deadLetter: failure, retryOf: failure };
const message = { headers: encodeMetadata(all) };

t.test('Metadata: the headers of earlier releases are decoded and encoded without change', async (t) => {
  for (const headers of [
    '',
    '{"exclude":"5"}',
    '{"info":{"user":"","client":"7"}}',
    '{"info":{"user":"ann","client":"7","conn_info":{"id": 9007199254740993},"chan_info":0},"tags":{"a":"b"}}',
    '{"exclude":"7","info":{"user":"ann","client":"7"},"tags":{"pusher_event":"client-x"}}',
    '{"source":{"channel":"c","position":"e-1:2"},"deadLetter":{"channel":"d","position":"e-1:1","consumer":"w","attempts":1}}',
    '{"tags":{"__proto__":"x"},"retryOf":{"channel":"d","position":"e-1:1","consumer":"w","attempts":1,"error":"e"}}',
  ])
    t.equal(encodeMetadata(decodeMetadata(headers)), headers);
  t.strictSame(decodeMetadata(message.headers), all);
  t.equal(encodeMetadata({ tags: {} }), '');
});

t.test('Metadata: each view has exactly the fields of its audience', async (t) => {
  t.strictSame(clientView(message), { sender, senderInfo, tags });
  t.strictSame(backendView(message), { sender, source, deadLetter: failure, retryOf: failure });
});

t.test('Metadata: a copy keeps the tags, and a new failure replaces the earlier one', async (t) => {
  const copy = (kind, added) => decodeMetadata(copyView(message, kind, added));
  const kept = { exclude: '5', sender, senderInfo, tags, source };
  const next = { ...failure, attempts: 4 };
  t.strictSame(copy('forward', { source }), { sender, tags, source, deadLetter: failure });
  t.strictSame(copy('deadLetter', { deadLetter: next }), { ...kept, deadLetter: next });
  t.strictSame(copy('retry', { retryOf: next }), { ...kept, retryOf: next });
});

t.test('Metadata: unknown fields and malformed headers reach no view', async (t) => {
  for (const headers of ['{"later":"secret"}', '{"info":null,"tags":null}', '{"info":', 'close', 'null', '7', '[]'])
    t.strictSame([clientView({ headers }), backendView({ headers }), copyView({ headers }, 'retry', {})], [{}, {}, '']);
});

t.test('Metadata: a tag cannot pose as a field', async (t) => {
  t.equal(fieldOf(encodeMetadata({ tags }), 'retryOf'), undefined);
  t.strictSame(fieldOf(message.headers, 'retryOf'), failure);
});
