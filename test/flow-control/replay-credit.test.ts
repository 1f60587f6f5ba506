import t from 'tap';
import { ReplayCredit } from '../../src/flow-control/replay-credit.js';

t.test(
  'a client may have as much more waiting as it was given of what it had missed, until it has read that',
  async (t) => {
    const allowance = new ReplayCredit();
    t.equal(allowance.of(500), 0);
    allowance.gave(100);
    allowance.gave(200);
    t.same([allowance.of(500), allowance.of(250), allowance.of(500)], [300, 250, 250]);
    t.equal(allowance.of(0), 0);
  },
);
