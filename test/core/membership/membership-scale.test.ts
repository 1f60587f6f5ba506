import t from 'tap';
import { PROFILES } from '../../../src/core/membership/timing-profiles.js';
import { View } from '../../../src/core/peers/view.js';
import { record } from '../record.js';
import { Flock, name } from './flock.js';

/** Returns the control messages per member per second in an idle mesh. */
function atRest(count: number): number {
  // The low multiplier sends each initial update only once, so that the mesh becomes idle quickly.
  const flock = new Flock({ ...PROFILES.lan, retransmitMultiplier: 0.1 });
  flock.addAll(count);
  flock.run(3000);
  for (const bird of flock.birds.values()) bird.sent = 0;
  flock.run(30_000);
  let sent = 0;
  for (const bird of flock.birds.values()) sent += bird.sent;
  return sent / count / 30;
}

t.test('Membership: the idle message rate per member is the same with 10 and 500 members', async (t) => {
  const few = atRest(10);
  const many = atRest(500);
  t.ok(few > 1 && few < 4, `${few.toFixed(2)} messages per second with 10 members`);
  t.ok(Math.abs(many / few - 1) < 0.2, `${many.toFixed(2)} messages per second with 500 members`);
});

t.test('Membership: 500 joins in one event-loop iteration cause one view change', async (t) => {
  const flock = new Flock();
  const a = flock.add('a');
  for (let i = 0; i < 500; i++) a.merge([record(name(i), { boot: i + 1 })]);
  flock.endTurn();
  t.equal(flock.of('a').changes.length, 1);
  t.equal(flock.viewOf(a).members.length, 501);
  const view = new View([...flock.viewOf(a).members].reverse(), { replicateAllUpTo: 8, replicas: 3 });
  t.equal(view.digest, flock.viewOf(a).digest, 'the digest does not depend on the order');
  for (let i = 0; i < 100; i++) t.same(view.ring.owners(`c${i}`), flock.viewOf(a).ring.owners(`c${i}`));
});
