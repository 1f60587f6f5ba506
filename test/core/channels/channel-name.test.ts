import t from 'tap';
import { utf8Length, validateChannelName } from '../../../src/core/channels/channel-name.js';
import fc from '../../support/property.js';

t.test(
  'validateChannelName: accepts 1 to 1,024 bytes of UTF-8 without white space or control characters',
  async (t) => {
    for (const name of ['c', '!', '~', 'zürich', '😀', 'c'.repeat(1024), 'é'.repeat(512)])
      t.equal(validateChannelName(name), null);
    t.match(validateChannelName(''), 'must not be empty');
    t.match(validateChannelName('c'.repeat(1025)), /at most 1024 bytes, "c{24}…" has 1025$/);
    t.match(validateChannelName('é'.repeat(513)), /has 1026$/);
    for (const name of ['a b', ' ', '\u007f', 'ü\u0085', 'a\n'])
      t.match(validateChannelName(name), 'white space or control');
    t.match(validateChannelName('a\ud800'), 'must be UTF-8');
    t.match(validateChannelName(null), 'not null');
    t.match(validateChannelName(5), 'not number');
  },
);

t.test('utf8Length: agrees with TextEncoder', async (t) => {
  const encoder = new TextEncoder();
  const half = fc.constantFrom('\ud800', '\udbff', '\udc00', '\udfff', 'a', 'é', '€');
  const text = fc.oneof(fc.string({ unit: 'binary' }), fc.string({ unit: 'grapheme' }), fc.string({ unit: half }));
  await fc.assert(fc.property(text, (text) => utf8Length(text) === encoder.encode(text).length));
  for (const edge of [
    '\u007f',
    '\u0080',
    '\u07ff',
    '\u0800',
    '\ud7ff',
    '\ue000',
    '\uffff',
    '\u{10fc00}',
    '\u{10000}',
    'a\u{10ffff}b',
  ])
    t.equal(utf8Length(edge), encoder.encode(edge).length);
});
