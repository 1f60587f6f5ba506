/** Continues test/flow-control/fair-admission.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { setup } from '../../flow-control/fair-admission-helpers.js';

for (const batch of [1, 100])
  t.test(`Admission: a user who floods many channels in batches of ${batch} gets no other user refused`, async (t) => {
    const { resource, backend, run, warnings } = setup();
    const cluster = resource(1000);
    const [heavy, light] = [backend(cluster, { user: 'import', batch }), backend(cluster, { user: 'chat' })];
    // Large batches wait four seconds longer before they are refused.
    const seconds = batch === 1 ? 8 : 12;
    run(seconds, [heavy, 100 / batch], [light, 4]);
    t.equal(light.refused, 0);
    t.ok(light.longestWaitMs < 250, `the longest wait was ${light.longestWaitMs} ms`);
    t.ok(heavy.started * batch > 750 * seconds, 'the flood gets the remaining capacity');
    t.match(warnings[0], { user: 'import' });
  });
