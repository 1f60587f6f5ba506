/** `api.healthPort` with worker processes. */
import { join } from 'node:path';
import t from 'tap';
import { ALONE, childrenOf, run, status } from '../../cli/running.js';
import { claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';

t.test('Health port: the supervisor reports whether all workers are ready', async (t) => {
  const [port] = await claimPorts(1);
  const address = `127.0.0.1:${port}`;
  const settings = [...ALONE, `api.healthPort=${port}`, 'acceptWhileDrainingSeconds=3600'];
  const start = () => run(t, settings, { args: ['--workers', '2'], group: true });
  const becomes = (code: number, why: string) =>
    t.resolves(
      until(async () => (await status(address, '/readyz')) === code, why),
      why,
    );
  const running = start();
  await becomes(200, 'both workers are ready');

  const second = start();
  t.not(await second.ended, 0);
  t.match(second.output, /api\.healthPort: cannot listen on .* already in use/);

  const [first, other] = childrenOf(running.child);
  process.kill(first, 'SIGSTOP');
  t.equal(await status(address, '/healthz'), 200, 'a blocked worker does not delay the response');
  process.kill(first, 'SIGCONT');
  process.kill(other, 'SIGTERM');
  await becomes(503, 'one worker drains');
  process.kill(other, 'SIGKILL');
  await becomes(200, 'the worker is replaced');
  running.signal('SIGTERM');
  await becomes(503, 'all workers drain');
});

t.test('Supervisor: closes its ports, so that its exit is not forced', async (t) => {
  const [healthPort, port] = await claimPorts(2);
  const config = join(t.testdir({ 'lumesh.yaml': '{}' }), 'lumesh.yaml');
  // Node.js emits this event only if nothing keeps the process running.
  const preload = `data:text/javascript,process.once('beforeExit', () => process.stderr.write('idle ' + process.pid + ';'))`;
  const running = run(t, [...ALONE, `api.healthPort=${healthPort}`, `api.port=${port}`], {
    args: ['--config', config, '--workers', '2'],
    execArgv: ['--import', preload],
    group: true,
  });
  await running.line(({ msg }) => msg.includes('worker processes share'));
  running.signal('SIGTERM');
  t.equal(await running.ended, 0);
  t.match(running.output, `idle ${running.child.pid};`);
});
