/** Tests configurations with long lists and patterns. */
import t from 'tap';
import { covers } from '../../src/config/channel-patterns.js';
import { loadConfig } from '../../src/config/load.js';
import { Pattern } from '../../src/core/channels/pattern.js';
import fc from '../support/property.js';

t.test('loadConfig: the error for a list that is too long has its length and the limit', async (t) => {
  const listOf = (length: number, item) => JSON.stringify(Array.from({ length }, (_, i) => item(i)));
  const webhooks = listOf(33, (i) => ({ channel: 'jobs', consumer: `c${i}`, url: 'http://backend/', secret: 's' }));
  for (const [flag, message] of [
    [`consumers.webhooks=${webhooks}`, /consumers.webhooks: the list has 33 items, but at most 32 are allowed/],
    [`channelGroups=${listOf(17, (i) => `${i}:{group}`)}`, /channelGroups: the list has 17 items, but at most 16/],
  ])
    t.throws(() => loadConfig({ flags: [flag] }), { message });
});

t.test("covers: agrees with the core's patterns", async (t) => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', '*'), maxLength: 6 });
  const property = fc.property(text, text, (a, b) => covers(a, b) === new Pattern(a).matches(b));
  await t.resolves(fc.assert(property, { numRuns: 2000 }));
});

t.test('covers: does not backtrack over many wildcards', async (t) => {
  const pattern = `${'*a'.repeat(30)}*b`;
  t.equal(covers(pattern, 'a'.repeat(100)), false);
  t.equal(covers(pattern, `${'a'.repeat(100)}*b`), true);
});
