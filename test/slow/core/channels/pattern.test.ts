/** Continues test/core/channels/pattern.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { Pattern } from '../../../../src/core/channels/pattern.js';
import fc from '../../../support/property.js';

const letters = fc.string({ unit: fc.constantFrom('a', 'b', '.', '*'), maxLength: 12 });

t.test('Pattern: agrees with the equivalent regular expression', async () => {
  await fc.assert(
    fc.property(letters, letters, (pattern, name) => {
      const escaped = pattern.split('*').map((piece) => piece.replaceAll('.', '\\.'));
      return new Pattern(pattern).matches(name) === new RegExp(`^${escaped.join('.*')}$`).test(name);
    }),
    { numRuns: 20_000 },
  );
});
