import t from 'tap';
import { ByteReader, ByteWriter } from '../../src/storage/records/bytes.js';
import { headKey } from '../../src/storage/records/keys.js';

t.test('ByteWriter: a view has the current bytes after the buffer has grown', async (t) => {
  const writer = new ByteWriter();
  t.strictSame([...writer.number(1).view()], [1]);
  t.equal(writer.bytes(new Uint8Array(10_000)).view().length, 10_003);
  t.strictSame([...writer.reset().number(2).view()], [2]);
});

t.test('ByteReader: a list ends after its count', async (t) => {
  const reader = new ByteReader(Buffer.of(0, 1, 7, 3, 4, 5, 6, 9));
  const list = () => reader.list(() => reader.number());
  t.strictSame([list(), list(), list(), reader.number()], [[], [7], [4, 5, 6], 9]);
});

t.test('Keys: a key has the name of its channel in UTF-8', async (t) => {
  for (const channel of [
    '',
    'orders.1',
    'a\x7f',
    'a\x80',
    'café',
    '注文',
    '😀',
    'a\ud800',
    'a'.repeat(40),
    'a'.repeat(41),
  ])
    t.strictSame(headKey(channel), Buffer.from(`h${channel}`), JSON.stringify(channel));
});
