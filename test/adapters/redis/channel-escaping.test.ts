import t from 'tap';
import { bytesOf, characterAt, nameOf } from '../../../src/adapters/redis/channel-escaping.js';
import { Glob } from '../../../src/adapters/redis/glob.js';
import { validateChannelName } from '../../../src/core/channels/channel-name.js';
import { Pattern } from '../../../src/core/channels/pattern.js';
import fc from '../../support/property.js';

/** Random bytes, biased toward escape and glob characters. */
const bytes = fc
  .array(fc.oneof(fc.constantFrom(...Buffer.from('%-20AB*?[]^\\ ab')), fc.integer({ min: 0, max: 255 })), {
    maxLength: 24,
  })
  .map((list) => Buffer.from(list));

t.test('Channel escaping: leaves ordinary names unchanged', async (t) => {
  for (const name of ['user:1001', 'news', '日本', 'a*b', '100%', 'socket.io#/#', 'été', '%zz', '%41'])
    t.equal(nameOf(Buffer.from(name)), name);
});

t.test('Channel escaping: recognizes UTF-8 characters at each length boundary', async (t) => {
  for (const code of [0, 0x7f, 0x80, 0x7ff, 0x800, 0xfff, 0x1000, 0xd7ff, 0xe000, 0xffff, 0x10000, 0x3ffff, 0x10ffff]) {
    const bytes = Buffer.from(String.fromCodePoint(code));
    t.equal(characterAt(bytes, 0), bytes.length, code.toString(16));
  }
});

t.test('Channel escaping: round-trips arbitrary bytes', async (t) => {
  t.equal(nameOf(Buffer.from('a b')), 'a%20b');
  t.equal(nameOf(Buffer.from('a%20b')), 'a%2520b');
  t.equal(nameOf(Buffer.from([0, 0xff])), '%00%FF');
  t.equal(nameOf(Buffer.from([])), '%-');
  t.equal(nameOf(Buffer.from('%-')), '%25-');
  await fc.assert(
    fc.property(bytes, (channel) => {
      const name = nameOf(channel);
      return validateChannelName(name) === null && bytesOf(name).equals(channel);
    }),
    { numRuns: 2000 },
  );
});

t.test('Channel escaping: does not unescape a name that it could not have produced', async (t) => {
  for (const name of ['%25', 'a%25b']) t.strictSame(bytesOf(name).toString(), name);
});

t.test('Glob: matches like Redis', async (t) => {
  const cases: readonly [pattern: string, channel: string, matches: boolean][] = [
    ['h?llo', 'hallo', true],
    ['h?llo', 'hllo', false],
    ['h*llo', 'heeeello', true],
    ['h[ae]llo', 'hello', true],
    ['h[ae]llo', 'hillo', false],
    ['h[^e]llo', 'hallo', true],
    ['h[^e]llo', 'hello', false],
    ['h[a-b]llo', 'hbllo', true],
    ['h[b-a]llo', 'hallo', true],
    ['h[a-b]llo', 'hcllo', false],
    ['h\\*llo', 'h*llo', true],
    ['h\\*llo', 'hallo', false],
    ['h[\\]]llo', 'h]llo', true],
    ['a[b', 'ab', true],
    ['*', '', false],
    ['', '', true],
    ['', 'a', false],
    ['a*', 'a', true],
    ['*a*b*c*', 'xxaxxbxxcxx', true],
    ['*a*b*c*', 'xxaxxcxxbxx', false],
    ['a\\', 'a\\', true],
  ];
  for (const [pattern, channel, matches] of cases)
    t.equal(new Glob(Buffer.from(pattern)).matches(Buffer.from(channel)), matches, `${pattern} ${channel}`);
});

t.test('Glob: the coarse mesh pattern matches every channel that the glob matches', async () => {
  await fc.assert(
    fc.property(bytes, bytes, fc.integer({ min: 0, max: 24 }), (pattern, channel, shared) => {
      // Share a prefix with the pattern, because random channels would almost never match.
      const alike = Buffer.concat([pattern.subarray(0, shared), channel]);
      const glob = new Glob(pattern);
      const coarse = new Pattern(glob.coarse);
      const isMissed = (one: Buffer) => glob.matches(one) && !coarse.matches(nameOf(one));
      return validateChannelName(glob.coarse) === null && ![channel, alike, pattern].some(isMissed);
    }),
    { numRuns: 5000 },
  );
});

t.test('Glob: handles pathological patterns without exponential time or excessive memory', async (t) => {
  const glob = new Glob(Buffer.from(`${'*a'.repeat(100)}b`));
  t.notOk(glob.matches(Buffer.alloc(1000, 'a')));
  const sets = new Glob(Buffer.from('*[^a]'.repeat(1_000_000)));
  t.notOk(sets.matches(Buffer.alloc(1024, 'b')));
});
