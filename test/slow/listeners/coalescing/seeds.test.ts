import t from 'tap';
import { compareWithDirectDelivery } from '../../../listeners/coalescing/harness.js';

const FIRST_SEED = 100 * Number(process.env.SEED ?? 1);

for (let seed = FIRST_SEED; seed < FIRST_SEED + 12; seed++)
  t.test(`coalesced messages: clients receive the same as with direct delivery (seed ${seed})`, (t) =>
    compareWithDirectDelivery(t, seed),
  );
