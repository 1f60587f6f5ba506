import assert from 'node:assert/strict';
import t from 'tap';
import { GroupPatterns } from '../../../../src/node/monitoring/usage/group-patterns.js';
import fc from '../../../support/property.js';

const prefixesOf = (group: string, ...patterns: string[]) => new GroupPatterns(patterns).prefixesOf(group);

t.test("GroupPatterns: a group's prefixes end with the separators", async (t) => {
  t.strictSame(prefixesOf('1', 't:{group}:*', '{group}__*'), ['t:1:', '1__']);
  t.strictSame(prefixesOf('org', '{group}:*', 'org:{group}:*'), ['org:org:']);
  t.strictSame(prefixesOf('1', 'room:{group}'), []);
});

t.test("GroupPatterns: no channel of another group has a group's prefix", async (t) => {
  const text = (minLength, maxLength) => fc.string({ unit: fc.constantFrom('a', ':'), minLength, maxLength });
  const pattern = fc.tuple(text(0, 2), text(0, 3)).map(([prefix, end]) => `${prefix}{group}${end && `${end}*`}`);
  const patterns = fc.array(pattern, { minLength: 1, maxLength: 3 });
  const property = fc.property(patterns, text(1, 3), text(0, 3), (patterns, group, rest) => {
    const groups = new GroupPatterns(patterns);
    for (const prefix of groups.prefixesOf(group)) assert.equal(groups.groupOf(prefix + rest), group);
  });
  await t.resolves(fc.assert(property, { numRuns: 10_000 }));
});
