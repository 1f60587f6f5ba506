import t from 'tap';
import { PatternOrder } from '../../../src/sim/oracle/pattern-order.js';

/** Returns true if the check accepts these positions and gaps. */
function accepts(sequence: string): boolean {
  const order = new PatternOrder();
  return sequence.split(' ').every((step, i, steps) => {
    const position = { epoch: step[0], offset: Number(step.slice(1)) };
    return step === 'gap' || order.receive(position, { hadGap: steps[i - 1] === 'gap' }) === null;
  });
}

t.test('Simulator: a pattern receives consecutive offsets, except directly after a gap', async (t) => {
  for (const sequence of ['a4 a5 b6', 'a4 b1 b2', 'a4 gap a9 a10', 'b5 gap a4 b6']) t.ok(accepts(sequence), sequence);
  for (const sequence of ['a4 a4', 'b5 a4', 'a4 a6', 'a4 a1', 'a4 b2', 'b5 gap a3 a2'])
    t.notOk(accepts(sequence), sequence);
});

t.test('Simulator: a pattern may skip offsets once if it has received only late messages', async (t) => {
  t.ok(accepts('gap a4 gap a5 b9 b10'));
  for (const sequence of ['gap a4 a4', 'gap a4 a3', 'gap a4 b9 b11', 'a3 gap a4 b9'])
    t.notOk(accepts(sequence), sequence);
});
