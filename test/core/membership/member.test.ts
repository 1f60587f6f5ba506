import t from 'tap';
import type { MemberRecord } from '../../../src/core/frames/index.js';
import { isLive, precedence } from '../../../src/core/membership/member.js';
import fc from '../../support/property.js';
import { record as recordOf } from '../record.js';

const record: fc.Arbitrary<MemberRecord> = fc.record({
  nodeId: fc.constant('a'),
  boot: fc.integer({ min: 1, max: 3 }),
  gen: fc.integer({ min: 0, max: 2 }),
  incarnation: fc.integer({ min: 0, max: 2 }),
  state: fc.constantFrom('alive', 'suspect', 'dead', 'left'),
  role: fc.constantFrom('full', 'leaving'),
  address: fc.constant('a:1'),
  api: fc.constant(''),
  version: fc.constant('1'),
  accuser: fc.constant(''),
  zone: fc.constant(''),
  configuredRole: fc.constant(''),
  ring: fc.constant(''),
});
const base = recordOf('a');

t.test('precedence: is antisymmetric and transitive', async (t) => {
  await fc.assert(
    fc.property(record, record, record, (a, b, c) => {
      t.equal(Math.sign(precedence(a, b)) + Math.sign(precedence(b, a)), 0);
      if (precedence(a, b) >= 0 && precedence(b, c) >= 0) t.ok(precedence(a, c) >= 0);
    }),
    { numRuns: 2000 },
  );
});

t.test('precedence: the same updates produce an equivalent record in any order', async (t) => {
  const last = (records: readonly MemberRecord[]): MemberRecord =>
    records.reduce((known, next) => (precedence(next, known) > 0 ? next : known));
  await fc.assert(
    fc.property(
      fc
        .array(record, { minLength: 1, maxLength: 8 })
        .chain((records) =>
          fc.tuple(fc.constant(records), fc.shuffledSubarray(records, { minLength: records.length })),
        ),
      ([records, shuffled]) => t.equal(precedence(last(records), last(shuffled)), 0),
    ),
  );
});

t.test(
  'precedence: a higher incarnation overrides a live record, and suspect overrides alive at the same incarnation',
  async (t) => {
    t.ok(
      precedence({ ...base, incarnation: 1 }, { ...base, state: 'suspect' }) > 0,
      'a higher incarnation refutes a suspicion',
    );
    t.ok(precedence({ ...base, incarnation: 1, role: 'leaving' }, base) > 0, 'a higher incarnation changes the role');
    t.ok(precedence({ ...base, state: 'suspect' }, base) > 0, 'suspect overrides alive at the same incarnation');
  },
);

t.test('precedence: a death is final for one instance and generation at any incarnation', async (t) => {
  await fc.assert(
    fc.property(record, record, (a, b) => {
      if (a.boot !== b.boot || a.gen !== b.gen || isLive(a) || !isLive(b)) return;
      t.ok(precedence(a, b) > 0);
    }),
    { numRuns: 2000 },
  );
  t.ok(
    precedence({ ...base, gen: 1 }, { ...base, state: 'dead', incarnation: 9 }) > 0,
    'the next generation overrides a death',
  );
  t.ok(precedence({ ...base, state: 'left' }, { ...base, state: 'dead' }) > 0, 'left overrides dead');
});

t.test('precedence: orders two processes with the same node ID by generation, then by instance ID', async (t) => {
  t.ok(precedence({ ...base, boot: 2 }, { ...base, boot: 1, state: 'dead' }) > 0);
  t.ok(precedence({ ...base, boot: 2 }, { ...base, boot: 1, gen: 1 }) < 0, 'the generation takes priority');
});
