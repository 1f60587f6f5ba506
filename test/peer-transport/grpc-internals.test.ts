/** Fails if grpc-js changes the private APIs that abortable-target.ts, credentials.ts and receive-window.ts depend on. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:http2';
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import { Client, status } from '@grpc/grpc-js';
import t from 'tap';
import { DialCredentials } from '../../src/peer-transport/credentials.js';
import { Dial, PATHS } from '../../src/peer-transport/dial.js';
import { HANDSHAKE_VERSION, newNonce } from '../../src/peer-transport/handshake.js';
import { DEFAULT_LIMITS } from '../../src/peer-transport/options.js';
import { packagePath } from '../../src/runtime/package-path.js';
import { batchOf } from './peer.js';
import { startRecording } from './world.js';

t.test('grpc-js: package.json pins the installed version exactly', async (t) => {
  const { dependencies } = JSON.parse(readFileSync(packagePath('package.json'), 'utf8'));
  t.equal(dependencies['@grpc/grpc-js'], createRequire(import.meta.url)('@grpc/grpc-js/package.json').version);
});

for (const lane of ['control', 'data'] as const)
  t.test(`grpc-js: the listener enlarges the stream and connection windows of a ${lane} lane`, async (t) => {
    const node = await startRecording(t, 'node-b');
    const session = connect(`http://${node.links.address()}`);
    t.teardown(() => session.destroy());
    const stream = session.request({
      ':method': 'POST',
      ':path': PATHS[lane],
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    // The listener rejects this empty message, after it has set the windows.
    stream.end(Buffer.alloc(5)).resume();
    await once(stream, 'close');
    t.equal(session.remoteSettings.initialWindowSize, DEFAULT_LIMITS.windowBytes);
    t.ok((session.state.remoteWindowSize ?? 0) > DEFAULT_LIMITS.windowBytes / 2);
  });

t.test('grpc-js: the dialer enlarges the window of the control lane', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const self = { clusterName: 'test', nodeId: 'a', keys: [] };
  const dial = new Dial(`127.0.0.1:${server.address().port}`, self, DEFAULT_LIMITS, null, { opened() {}, failed() {} });
  const [stream, headers] = await once(server, 'stream');
  t.equal(headers[':path'], PATHS.control);
  t.equal(stream.session.remoteSettings.initialWindowSize, DEFAULT_LIMITS.windowBytes);
  stream.session.destroy();
  dial.cancel();
  server.close();
});

t.test('grpc-js: a channel uses the socket that DialCredentials can destroy', async (t) => {
  const node = await startRecording(t, 'node-b');
  const credentials = new DialCredentials(null);
  const client = new Client(node.links.address(), credentials, { 'grpc.enable_http_proxy': 0 });
  t.teardown(() => client.close());
  const identity = (bytes: Buffer) => bytes;
  const stream = client.makeBidiStreamRequest(PATHS.control, identity, identity);
  stream.write(
    batchOf({ kind: 'greeting', version: HANDSHAKE_VERSION, cluster: 'test', nodeId: 'a', nonce: newNonce() }),
  );
  await once(stream, 'data');
  t.strictSame(
    credentials.sockets.map((socket) => socket.bytesRead > 0),
    [true],
  );
  credentials.destroySockets();
  const [error] = await once(stream, 'error');
  t.equal(error.code, status.UNAVAILABLE);
});

t.test('grpc-js: canceling a dial destroys a socket that is still connecting', async (t) => {
  const node = await startRecording(t, 'node-b');
  const outcome = { opened: () => t.fail('the dial opened'), failed: () => t.fail('the dial failed') };
  const self = { clusterName: 'test', nodeId: 'a', keys: [] };
  const dial = new Dial(node.links.address(), self, DEFAULT_LIMITS, null, outcome);
  const socket = await new Promise<Socket>((resolve) => {
    const created = (message: unknown) => resolve((message as { socket: Socket }).socket);
    subscribe('net.client.socket', created);
    t.teardown(() => unsubscribe('net.client.socket', created));
  });
  // Hide the connection from grpc-js, as if the peer's packets were dropped.
  socket.removeAllListeners('connect');
  dial.cancel();
  t.match(await once(socket, 'error'), [{ name: 'AbortError' }]);
});
