/** Tests file descriptor exhaustion with fake files and with a real process that has a low limit. */
import { connect, type Socket } from 'node:net';
import t from 'tap';
import { DescriptorWatch } from '../../src/runtime/file-descriptors.js';
import { ALONE, run, status } from '../cli/running.js';
import { Client } from '../node/cluster.js';
import { until } from '../until.js';

t.test(
  'DescriptorWatch: reports exhaustion once, releases the reserve, and recovers when enough descriptors are free',
  async (t) => {
    let open = 0;
    let most = 100;
    const files = {
      open: () => {
        if (open >= most) throw Object.assign(new Error('too many open files'), { code: 'EMFILE' });
        return ++open;
      },
      close: () => void open--,
    };
    const events: string[] = [];
    const watch = new DescriptorWatch(
      { ranOut: () => events.push(`out, ${open} open`), recovered: () => events.push(`again, ${open} open`) },
      files,
    );
    t.teardown(() => watch.stop());
    t.equal(open, 16, 'the reserve is open');
    watch.check();
    t.strictSame(events, []);
    most = 16;
    watch.check();
    watch.check();
    t.strictSame(events, ['out, 0 open'], 'the reserve is released');
    most = 20;
    watch.check();
    t.equal(open, 0, 'too few descriptors are free to recover');
    most = 32;
    watch.check();
    watch.check();
    t.strictSame(events, ['out, 0 open', 'again, 16 open']);
  },
);

t.test(
  'Node: without free descriptors, logs once, serves health checks and existing clients, and then recovers',
  async (t) => {
    const under = ['sh', '-c', 'ulimit -n 128; exec "$@"', 'sh'];
    const running = run(t, ALONE, { under });
    const warned = await running.line(({ msg }) => msg.startsWith('the open-file limit is too low'));
    t.match(warned, { level: 40, openFiles: 128, maxConnections: 100000 });
    const ready = await running.line(({ msg }) => msg === 'ready');
    const address = (ready.clients as string[])[0];
    const api = `127.0.0.1:${ready.api}`;
    const client = await Client.open(address);
    const port = Number(address.split(':')[1]);
    const crowd = new Set<Socket>();
    t.teardown(() => {
      for (const socket of crowd) socket.destroy();
    });
    const OUT = 'out of file descriptors; client listeners are paused until descriptors are available';
    const warningCount = () => running.lines().filter(({ msg }) => msg === OUT).length;
    await until(() => {
      for (let i = 0; i < 20; i++) {
        const socket = connect(port, '127.0.0.1');
        crowd.add(socket);
        socket.on('error', () => crowd.delete(socket));
        socket.on('close', () => crowd.delete(socket));
      }
      return warningCount() > 0;
    });
    t.equal(await status(api, '/healthz'), 200);
    t.equal(await status(api, '/readyz'), 200);
    t.strictSame(await client.request({ op: 'ping' }), { op: 'pong' });
    t.equal(warningCount(), 1);
    t.match(await (await fetch(`http://${api}/metrics`)).text(), /^lumesh_drops_total\{reason="no_descriptors"\} 1$/m);

    for (const socket of crowd) socket.destroy();
    await running.line(({ msg }) => msg.startsWith('file descriptors are available again'));
    const late = await Client.open(address);
    t.strictSame(await late.request({ op: 'ping' }), { op: 'pong' });
    running.signal('SIGTERM');
    t.equal(await running.ended, 0);
  },
);
