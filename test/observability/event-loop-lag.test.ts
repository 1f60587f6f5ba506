import { Registry } from '@prometheus-io/client';
import t from 'tap';
import { EventLoopMonitor } from '../../src/observability/event-loop-lag.js';
import { setSharedInterval } from '../../src/runtime/timers.js';

t.test('EventLoopMonitor: reports a stall to both takeWorst and Prometheus, which reset independently', async (t) => {
  const registry = new Registry();
  const watch = new EventLoopMonitor(registry);
  t.teardown(() => watch.stop());
  const block = async () => {
    const end = performance.now() + 400;
    while (performance.now() < end);
    // Tasks of the shared timer run in the order of their registration, so the monitor takes its sample first.
    await new Promise((resolve) => t.teardown(setSharedInterval(250, resolve)));
  };
  await block();
  const { lateMs, cpuMs } = watch.takeWorst();
  t.ok(lateMs > 100);
  t.ok(cpuMs > 0, 'the process used CPU during the stall');
  t.strictSame(watch.takeWorst(), { lateMs: 0, cpuMs: 0, diskMs: 0 });
  const max = async (): Promise<number> =>
    Number(/^nodejs_eventloop_lag_max_seconds (\S+)$/m.exec(await registry.metrics())?.[1]);
  t.ok((await max()) > 0.1);
  t.equal(await max(), 0);
});
