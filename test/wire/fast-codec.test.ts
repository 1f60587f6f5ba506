import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import type { DurableBatch } from '../../src/core/frames/durable.js';
import { library, read } from './batch-helpers.js';

const { peerCodecs } = await import(pathToFileURL('scripts/peer-codecs.mjs').href);
const proto = readFileSync('proto/peer.proto', 'utf8');

t.test('Peer codecs: the generated file is up to date (node scripts/peer-codecs.mjs)', async (t) => {
  t.equal(readFileSync('src/wire/fast-codec.ts', 'utf8'), peerCodecs(proto));
});

t.test('Peer codecs: the generator refuses definitions that it does not support', async (t) => {
  const withField = (field: string) => () => peerCodecs(proto.replace('message Publish {', `$& ${field}`));
  for (const field of ['double', 'repeated bool', 'Epoch', 'optional uint64', 'map<string, string>'])
    t.throws(withField(`${field} extra = 99;`), { message: /Publish\.extra: .* is unsupported/ }, field);
  t.throws(withField('enum Level { low = 0; high = 2; } Level level = 99;'), {
    message: /Publish\.Level: its values must be numbered consecutively/,
  });
});

t.test('readBatch: rejects a nested message whose last field exceeds its length', async (t) => {
  // A Replicate on the channel "c". Its entry declares one byte, but the entry's field has two.
  const bytes = Buffer.from('0a095a070a016322012805', 'hex');
  t.throws(() => read(bytes, 'data'), { name: 'MalformedBatch', message: /StoredEntry exceeds its declared length/ });
});

t.test('readBatch: the value of an attachment does not keep its batch in memory', async (t) => {
  const segments = [{ attachments: [{ name: 'a', value: Buffer.of(1, 2, 3) }] }];
  const [frame] = read(library.serialize({ frames: [{ durableBatch: { segments } }] }), 'data') as DurableBatch[];
  t.strictSame([...new Uint8Array(frame.segments[0].attachments[0].value.buffer)], [1, 2, 3]);
});
