import t from 'tap';
import { LostInstances } from '../../../src/core/peers/lost-instances.js';

const one = (boot: number, nodeId = 'n1') => ({ nodeId, boot, gen: 0 });

t.test('a process that follows a lost one of its name is known for that, once', async (t) => {
  const absences = new LostInstances();
  t.notOk(absences.follows(one(1)));
  absences.ended(one(1));
  absences.ended(one(1));
  t.notOk(absences.follows(one(2, 'n2')), 'another name');
  t.ok(absences.follows(one(2)));
  t.notOk(absences.follows(one(3)));
  absences.ended(one(1));
  t.notOk(absences.follows(one(1)), 'the same process is back');
});

t.test('who said goodbye was not lost, whether that was heard before its end or after', async (t) => {
  const absences = new LostInstances();
  absences.saidGoodbye(one(1));
  absences.ended(one(1));
  t.notOk(absences.follows(one(2)));
  absences.ended(one(3));
  absences.ended(one(4));
  absences.saidGoodbye(one(4));
  t.ok(absences.follows(one(5)), 'the one before was lost');
  absences.ended(one(6));
  absences.saidGoodbye(one(6));
  t.notOk(absences.follows(one(7)));
});

t.test('the oldest names are forgotten first', async (t) => {
  const absences = new LostInstances();
  for (let i = 0; i < 4097; i++) absences.ended(one(1, `n${i}`));
  t.same(
    [0, 1, 4096].map((i) => absences.follows(one(2, `n${i}`))),
    [false, true, true],
  );
});
