import t from 'tap';
import { LostInstances } from '../../../src/core/peers/lost-instances.js';

const one = (boot: number, nodeId = 'n1') => ({ nodeId, boot, gen: 0 });

t.test('LostInstances: reports once that a process replaces a lost instance of the same node', async (t) => {
  const absences = new LostInstances();
  t.notOk(absences.follows(one(1)));
  absences.ended(one(1));
  absences.ended(one(1));
  t.notOk(absences.follows(one(2, 'n2')), 'another node ID is not affected');
  t.ok(absences.follows(one(2)));
  t.notOk(absences.follows(one(3)));
  absences.ended(one(1));
  t.notOk(absences.follows(one(1)), 'a returning process does not replace itself');
});

t.test('LostInstances: ignores an instance that left gracefully, whether the goodbye arrives before or after its removal', async (t) => {
  const absences = new LostInstances();
  absences.saidGoodbye(one(1));
  absences.ended(one(1));
  t.notOk(absences.follows(one(2)));
  absences.ended(one(3));
  absences.ended(one(4));
  absences.saidGoodbye(one(4));
  t.ok(absences.follows(one(5)), 'the earlier instance is still lost');
  absences.ended(one(6));
  absences.saidGoodbye(one(6));
  t.notOk(absences.follows(one(7)));
});

t.test('LostInstances: evicts the oldest node ID at the limit', async (t) => {
  const absences = new LostInstances();
  for (let i = 0; i < 4097; i++) absences.ended(one(1, `n${i}`));
  t.same(
    [0, 1, 4096].map((i) => absences.follows(one(2, `n${i}`))),
    [false, true, true],
  );
});
