import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { promisify } from 'node:util';
import t from 'tap';
import { loadFirst, uws } from '../../src/gateway/uws.js';
import { ALONE } from '../cli/running.js';
import { MAIN, NODE } from '../program.js';

t.test('uws: loads the library once', async (t) => {
  t.type(uws().App, 'function');
  t.equal(uws(), uws());
});

t.test('uws: skips a release that has no binary for this machine', async (t) => {
  t.equal(loadFirst(['uWebSockets.js-of-the-future', 'uWebSockets.js-20.51', 'uWebSockets.js']).DISABLED, 0);
});

t.test('uws: describes this system and the supported ones if no release loads', async (t) => {
  const here = new RegExp(
    `no binary for Node\\.js ${process.versions.node.replaceAll('.', '\\.')} on ${process.platform} `,
  );
  t.throws(() => loadFirst(['uWebSockets.js-of-the-future']), { message: here });
  t.throws(() => loadFirst([]), { message: /^use Node\.js 20 or 22 .* 24 or 26 with glibc 2\.38/ });
});

t.test('uws: a node that cannot load the library exits before it contacts the cluster', async (t) => {
  const seed = createServer((socket) => {
    t.fail('the node connected to its seed');
    socket.destroy();
  }).listen(0, '127.0.0.1');
  await once(seed, 'listening');
  t.teardown(() => void seed.close());
  const settings = [...ALONE, `cluster.seeds=127.0.0.1:${(seed.address() as AddressInfo).port}`];
  const args = ['--no-addons', MAIN, 'start', ...settings.flatMap((setting) => ['--set', setting])];
  await t.rejects(promisify(execFile)(NODE, args), { code: 2, stdout: /^$/, stderr: /uWebSockets\.js has no binary/ });
});
