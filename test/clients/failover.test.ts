import t from 'tap';

const { Failover } = await import(new URL('../../clients/typescript/dist/failover.js', import.meta.url).href);

t.test('Failover: ends an attempt early only if another address can use the remaining time', async (t) => {
  const limits = [30, 2, 0.5].map((secondsLeft) => new Failover(2).connectSeconds(secondsLeft));
  t.strictSame(limits, [1.5, 1, undefined]);
  t.equal(new Failover(1).connectSeconds(30), undefined);
});

t.test('Failover: gives a slow address more time after the others have failed', async (t) => {
  const failover = new Failover(2);
  failover.recordFailure({ code: 'timeout' });
  t.strictSame(failover.connectSeconds(30), undefined);
  failover.recordFailure({ code: 'overloaded' });
  t.equal(failover.connectSeconds(30), 3);
  t.strictSame(new Failover(2, 1).connectSeconds(30), undefined, "a worker's earlier pulls count");
});
