import t from 'tap';

const { Failover } = await import(new URL('../../clients/typescript/dist/failover.js', import.meta.url).href);

t.test('Failover: ends an attempt early only if another address can use the remaining time', async (t) => {
  const limits = (secondsLeft: number, canResend = true) =>
    Object.values(new Failover(2).limits(secondsLeft, canResend));
  t.strictSame(limits(30), [1.5, 15]);
  t.strictSame(limits(30, false), [1.5, undefined]);
  t.strictSame(limits(4), [1.5, 2.5]);
  t.strictSame(limits(2), [1, undefined]);
  t.strictSame(limits(0.5), [undefined, undefined]);
  t.strictSame(new Failover(1).limits(30, true), {});
});

t.test('Failover: gives a slow address more time after the others have failed', async (t) => {
  const failover = new Failover(2);
  failover.recordFailure({ code: 'timeout' });
  t.strictSame(failover.limits(30, true), {});
  failover.recordFailure({ code: 'overloaded' });
  t.equal(failover.limits(30, true).connectSeconds, 3);
  t.strictSame(new Failover(2, 1).limits(30, true), {}, "a worker's earlier pulls count");
});
