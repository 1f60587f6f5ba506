import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { createConnection, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import type { ServerConfig } from '../../src/config/schema.js';
import type { Message } from '../../src/core/message.js';
import type { WebSocketConnection } from '../../src/gateway/websocket/connection.js';
import { sendBrokenRecord } from '../broken-tls.js';
import { CONFIG, NO_CONTEXTS, setup, TestAudience, turn } from './harness.js';

const certificates = join(dirname(fileURLToPath(import.meta.url)), 'certificates');

/** Puts a certificate where a server's configuration says, as an operator would. */
function install(folder: string, name: 'one' | 'two'): void {
  copyFileSync(join(certificates, `${name}.pem`), join(folder, 'cert.pem'));
  copyFileSync(join(certificates, `${name}.key`), join(folder, 'cert.key'));
}

/** The common name of the certificate shown on a port. */
function shown(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket: TLSSocket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.destroy();
    });
    socket.on('error', reject);
  });
}

const SILENT = {
  ...NO_CONTEXTS,
  connected() {},
  received() {},
  ended() {},
  publication: (message: Message) => message,
  encode: (_: unknown, data: Uint8Array) => data,
  closed() {},
};

/** A server that shows the certificate "one", which lies in `folder`. */
async function serveSecurely(t: Test, protocol: ServerConfig['protocol'] = 'websocket') {
  const folder = t.testdir({});
  install(folder, 'one');
  const { gateway, script, log } = setup();
  t.teardown(() => gateway.close());
  const tls = { cert: join(folder, 'cert.pem'), key: join(folder, 'cert.key') };
  const config: ServerConfig = { ...CONFIG, protocol, port: 0, tls };
  const { port } =
    protocol === 'websocket'
      ? await gateway.listenWebSocket(config, script)
      : await gateway.listenSocket(config, { ...SILENT });
  return { folder, gateway, script, log, port };
}

for (const protocol of ['websocket', 'socket'] as const) {
  t.test(`a ${protocol} server shows a new certificate after a reload and keeps its clients`, async (t) => {
    const { folder, gateway, log, port } = await serveSecurely(t, protocol);
    t.equal(await shown(port), 'one.test');
    install(folder, 'two');
    t.equal(await shown(port), 'one.test', 'not before the reload');
    gateway.reloadTls();
    t.equal(await shown(port), 'two.test');
    copyFileSync(join(certificates, 'one.key'), join(folder, 'cert.key'));
    gateway.reloadTls();
    t.same(log.all, ['certificate not replaced'], 'a key that does not fit changes nothing');
    t.equal(await shown(port), 'two.test');
    await sendBrokenRecord(port);
  });
}

t.test('a channel reaches clients that came before and after a certificate was replaced', async (t) => {
  const { folder, gateway, script, port } = await serveSecurely(t);
  const received: string[] = [];
  const open = () =>
    new Promise<void>((resolve) => {
      const socket = new WebSocket(`wss://127.0.0.1:${port}/`, { rejectUnauthorized: false });
      socket.on('open', resolve);
      socket.on('message', (message) => received.push(String(message)));
    });
  for (let i = 0; i < 10; i++) await open();
  install(folder, 'two');
  gateway.reloadTls();
  for (let i = 0; i < 10; i++) await open();
  const audience = new TestAudience('c', gateway);
  for (const { connection } of script.handshakes.all) audience.join(connection);
  t.same(audience.publish('to all'), { success: 20, fail: 0 });
  while (received.length < 20) await turn();
  t.equal(gateway.count(), 20);
  gateway.reloadTls();
  await open();
  const apps = script.handshakes.all.map(({ connection }) => (connection as WebSocketConnection).app);
  t.equal(new Set(apps).size, 2, 'where the files are what they were, nothing is replaced');
});

t.test('who is just connecting when a certificate is replaced gets in', async (t) => {
  const { folder, gateway, port } = await serveSecurely(t);
  /** The common name that is shown to who has connected, and only now begins with TLS. */
  const seen = async (raw: Socket) => {
    const socket = connect({ socket: raw, rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    const { subject } = socket.getPeerCertificate();
    socket.destroy();
    return subject.CN;
  };
  for (const name of ['two', 'one', 'two'] as const) {
    const taken = createConnection(port, '127.0.0.1');
    await once(taken, 'connect');
    for (let i = 0; i < 5; i++) await turn();
    const waiting = createConnection(port, '127.0.0.1');
    // The kernel has connected it, and the server has not looked yet.
    await new Promise(process.nextTick);
    install(folder, name);
    gateway.reloadTls();
    const before = name === 'one' ? 'two' : 'one';
    t.same(await Promise.all([seen(taken), seen(waiting)]), [`${before}.test`, `${name}.test`]);
  }
});

t.test('a certificate that is replaced while the port is closed is shown when it opens again', async (t) => {
  const { folder, gateway, port } = await serveSecurely(t);
  gateway.pause();
  install(folder, 'two');
  t.ok(gateway.reloadTls());
  await t.rejects(shown(port), 'it stays closed');
  gateway.resume();
  t.equal(await shown(port), 'two.test');
});

t.test(
  'who waits for the word of on_handshake is let in, also when the certificate is replaced meanwhile',
  async (t) => {
    const { folder, gateway, script, port } = await serveSecurely(t);
    let decide = (): void => undefined;
    script.judge = (_, done) => {
      decide = () => done({ accept: true });
    };
    const socket = new WebSocket(`wss://127.0.0.1:${port}/`, { rejectUnauthorized: false });
    const opened = once(socket, 'open');
    await script.handshakes.next();
    install(folder, 'two');
    gateway.reloadTls();
    decide();
    await opened;
    t.equal(gateway.count(), 1);
  },
);

t.test('a TLS file that is missing is named before anything starts', async (t) => {
  const { gateway, script } = setup();
  const tls = { cert: '/nowhere/cert.pem', key: '/nowhere/cert.key' };
  for (const open of [
    () => gateway.listenWebSocket({ ...CONFIG, tls }, script),
    () => gateway.listenSocket({ ...CONFIG, tls }, { ...SILENT }),
  ]) {
    await t.rejects(open(), { message: /cannot read TLS file: .*\/nowhere\/cert\.pem/ });
  }
});
