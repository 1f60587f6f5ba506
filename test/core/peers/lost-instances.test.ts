import t from 'tap';
import { LostInstances } from '../../../src/core/peers/lost-instances.js';

const instance = (boot: number, nodeId = 'n1') => ({ nodeId, boot, gen: 0 });

t.test('LostInstances: reports once that a process replaces a lost instance of the same node', async (t) => {
  const lost = new LostInstances();
  t.notOk(lost.follows(instance(1)));
  lost.ended(instance(1));
  lost.ended(instance(1));
  t.notOk(lost.follows(instance(2, 'n2')), 'another node ID is not affected');
  t.ok(lost.follows(instance(2)));
  t.notOk(lost.follows(instance(3)));
  lost.ended(instance(1));
  t.notOk(lost.follows(instance(1)), 'a returning process does not replace itself');
});

t.test(
  'LostInstances: ignores an instance that left gracefully, whether the goodbye arrives before or after its removal',
  async (t) => {
    const lost = new LostInstances();
    lost.saidGoodbye(instance(1));
    lost.ended(instance(1));
    t.notOk(lost.follows(instance(2)));
    lost.ended(instance(3));
    lost.ended(instance(4));
    lost.saidGoodbye(instance(4));
    t.ok(lost.follows(instance(5)), 'the earlier instance is still lost');
    lost.ended(instance(6));
    lost.saidGoodbye(instance(6));
    t.notOk(lost.follows(instance(7)));
  },
);

t.test('LostInstances: evicts the oldest node ID at the limit', async (t) => {
  const lost = new LostInstances();
  for (let i = 0; i < 4097; i++) lost.ended(instance(1, `n${i}`));
  t.strictSame(
    [0, 1, 4096].map((i) => lost.follows(instance(2, `n${i}`))),
    [false, true, true],
  );
});
