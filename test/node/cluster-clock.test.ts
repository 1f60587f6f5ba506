import t from 'tap';
import { ClusterClock } from '../../src/node/cluster-clock.js';
import { quietLog } from './cluster.js';

const HOUR = 3_600_000;

/** `errors` has the error of each node's clock, with this node first. A node with null does not support the request. */
function setUp(errors: (number | null)[]) {
  const responses: (() => void)[] = [];
  const lines = [];
  const send = (nodeId: number, _, done) => responses.push(() => done(errors[nodeId]));
  const cluster = {
    defineRequest: () => ({ send }),
    digest: () => String(errors.length),
    members: () => errors.slice(1).map((_, i) => ({ nodeId: i + 1 })),
  };
  const clock = new ClusterClock(cluster, quietLog(lines), { wall: () => errors[0], monotonic: () => 0 });
  /** Returns the error that a caller of `check` sees, and whether it had to wait. */
  const check = () => {
    let errorMs: number | undefined;
    clock.check(() => (errorMs = clock.errorMs()));
    const waited = errorMs === undefined;
    for (const respond of responses.splice(0)) respond();
    return { errorMs, waited };
  };
  return { clock, check, lines };
}

t.test('ClusterClock: reports an error only if a majority of the members agrees on another time', async (t) => {
  for (const [errors, expected] of [
    [[HOUR, 0, 0], HOUR],
    [[-HOUR, 0, 0, 0, HOUR], -HOUR],
    [[0, HOUR, 0], 0],
    [[59_000, 0, 0], 0],
    [[HOUR, 0], 0],
    [[HOUR, 0, -HOUR], 0],
    [[HOUR, HOUR, 0, 0], 0],
    [[HOUR, 0, null], 0],
    [[HOUR, 0, 0, 0, null], HOUR],
  ])
    t.equal(setUp(errors).check().errorMs, expected, String(errors));
});

t.test('ClusterClock: notices a step without a request, and accepts a step of all clocks', async (t) => {
  const errors = [0, 0, 0];
  const { clock, check, lines } = setUp(errors);
  t.strictSame(check(), { errorMs: 0, waited: true });
  t.strictSame(check(), { errorMs: 0, waited: false });
  errors[0] = HOUR;
  t.equal(clock.errorMs(), HOUR);
  for (let i = 0; i < 2; i++) t.strictSame(check(), { errorMs: HOUR, waited: true });
  errors.fill(2 * HOUR);
  t.strictSame(check(), { errorMs: 0, waited: true });
  t.match(lines, [{ level: 'warn', message: '3600 s ahead of most other nodes' }, { level: 'info' }]);
});

t.test('ClusterClock: asks new members before it trusts a clock', async (t) => {
  const errors = [HOUR];
  const { check } = setUp(errors);
  t.strictSame(check(), { errorMs: 0, waited: false });
  errors.push(0, 0);
  t.strictSame(check(), { errorMs: HOUR, waited: true });
});
