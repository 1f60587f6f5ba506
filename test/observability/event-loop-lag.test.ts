import { Registry } from 'prom-client';
import t from 'tap';
import { EventLoopMonitor } from '../../src/observability/event-loop-lag.js';

t.test('a blocked event loop is told to both who ask, each since its own last question', async (t) => {
  const registry = new Registry();
  const watch = new EventLoopMonitor(registry);
  t.teardown(() => watch.stop());
  const block = async () => {
    const end = performance.now() + 400;
    while (performance.now() < end);
    // Its timer is over time, so it comes first.
    await new Promise((resolve) => setTimeout(resolve, 1));
  };
  await block();
  const { lateMs, cpuMs } = watch.takeWorst();
  t.ok(lateMs > 100);
  t.ok(cpuMs > 0, 'it was busy itself');
  t.same(watch.takeWorst(), { lateMs: 0, cpuMs: 0 });
  const max = async (): Promise<number> =>
    Number(/^nodejs_eventloop_lag_max_seconds (\S+)$/m.exec(await registry.metrics())?.[1]);
  t.ok((await max()) > 0.1);
  t.equal(await max(), 0);
});
