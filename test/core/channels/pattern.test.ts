import t from 'tap';
import { isPatternName, Pattern, patternName, validatePattern } from '../../../src/core/channels/pattern.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import fc from '../../support/property.js';

t.test('Pattern: * matches any sequence of characters, and no other character is special', async (t) => {
  const matches = (pattern: string, ...names: string[]): boolean[] =>
    names.map((name) => new Pattern(pattern).matches(name));
  t.strictSame(matches('room.*', 'room.1', 'room.', 'room.1.chat', 'room', 'Room.1', 'xroom.1'), [
    ...[true, true, true],
    ...[false, false, false],
  ]);
  t.strictSame(matches('*', 'a', 'room.1', '*'), [true, true, true]);
  t.strictSame(matches('*.chat', 'room.chat', '.chat', 'room.chat.1'), [true, true, false]);
  t.strictSame(matches('a*b*c', 'abc', 'a-b-c', 'a-c-b-c', 'ac', 'acb'), [true, true, true, false, false]);
  t.strictSame(matches('ab*ba', 'abba', 'aba', 'ab-ba'), [true, false, true], 'the prefix and suffix do not overlap');
  t.strictSame(matches('*a*aa', 'aa', 'aaa', 'abaa'), [false, true, true]);
  t.strictSame(matches('news', 'news', 'news.1', ''), [true, false, false], 'a pattern without * matches one name');
  t.strictSame(matches('a?[b-c]\\+.', 'a?[b-c]\\+.', 'axb+.'), [true, false]);
  t.strictSame(matches('é*😀', 'éx😀', 'é😀', 'e😀'), [true, true, false]);
});

const letters = fc.string({ unit: fc.constantFrom('a', 'b', '.', '*'), maxLength: 12 });

t.test('ChannelTable: finds the matching patterns while patterns are added and removed', async () => {
  const change = fc.record({ pattern: letters, on: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 40 }), fc.array(letters, { minLength: 1 }), (changes, names) => {
      const channels = new ChannelTable();
      const expectedPatterns = new Set<string>();
      const right = (name: string): boolean => {
        const found = channels.matching(name).map(({ pattern }) => pattern!.text);
        const expected = [...expectedPatterns].filter((pattern) => new Pattern(pattern).matches(name));
        return found.sort().join(' ') === expected.sort().join(' ');
      };
      for (const { pattern, on } of changes) {
        // Repeat the query before and after each change, to exercise the cached result.
        if (!right(names[0])) return false;
        const record = channels.get(patternName(pattern));
        if (on) expectedPatterns.add(pattern);
        else {
          expectedPatterns.delete(pattern);
          channels.release(record);
        }
        if (!right(names[0])) return false;
      }
      return names.every(right);
    }),
  );
});

t.test('Pattern: handles input that takes a backtracking matcher exponential time', async (t) => {
  const name = 'a'.repeat(255);
  const pattern = new Pattern(`${'*a'.repeat(126)}*b`);
  for (let i = 0; i < 10_000; i++) if (pattern.matches(name)) t.fail('the name contains no b and must not match');
  t.ok(new Pattern('*a'.repeat(127)).matches(name));
});

t.test('Pattern: has a name distinct from any channel and is validated like a channel', async (t) => {
  t.ok(isPatternName(patternName('room.*')));
  t.notOk(isPatternName('room.*'), 'a channel name may contain *');
  t.equal(validatePattern('room.*'), null);
  t.equal(validatePattern('room.1'), null);
  t.match(validatePattern(''), /^a pattern must not be empty/);
  t.match(validatePattern('a b'), /^a pattern must not contain white space/);
  t.match(validatePattern('*'.repeat(1025)), /^a pattern may have at most 1024 bytes/);
});
