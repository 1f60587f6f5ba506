import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type AddressInfo, createServer } from 'node:net';
import grpc from '@grpc/grpc-js';
import t from 'tap';
import { Batch } from '../../../src/api/grpc/framed-writer.js';
import { detachStreamHandler, type StreamHandler, serializeBatch } from '../../../src/api/grpc/grpc-js-internals.js';
import { packagePath } from '../../../src/runtime/package-path.js';

/** Review src/api/grpc/grpc-js-internals.ts against the new release before changing this. */
const REVIEWED_VERSION = '1.14.7';

t.test('grpc-js internals: the reviewed version is pinned and installed', async (t) => {
  const manifest = packagePath('package.json');
  t.equal(JSON.parse(readFileSync(manifest, 'utf8')).dependencies['@grpc/grpc-js'], REVIEWED_VERSION);
  t.equal(createRequire(manifest)('@grpc/grpc-js/package.json').version, REVIEWED_VERSION);
});

t.test(
  'grpc-js internals: calls pass through the detached handler, and a batch arrives as separate messages',
  async (t) => {
    const identity = (bytes: Buffer) => bytes;
    const path = '/test.Test/Stream';
    const method = {
      path,
      requestStream: false,
      responseStream: true,
      requestSerialize: identity,
      requestDeserialize: identity,
      responseSerialize: serializeBatch,
      responseDeserialize: identity,
    };
    const texts = ['one', '', 'three'];
    const server = new grpc.Server();
    server.addService(
      { stream: method },
      {
        stream(call: grpc.ServerWritableStream<Buffer, Batch>) {
          const messages = texts.map((text) => Buffer.from(text));
          call.write(
            new Batch(
              messages,
              messages.reduce((sum, message) => sum + 5 + message.length, 0),
            ),
          );
          call.end();
        },
      },
    );
    const injector = server.createConnectionInjector(grpc.ServerCredentials.createInsecure());
    const { http2, handler } = detachStreamHandler(server);
    const intercepted: unknown[] = [];
    const intercept: StreamHandler = (stream, headers) => {
      intercepted.push(headers[':path']);
      handler(stream, headers);
    };
    http2.on('stream', intercept);
    const listener = createServer((socket) => injector.injectConnection(socket)).listen(0, '127.0.0.1');
    await once(listener, 'listening');
    const client = new grpc.Client(
      `127.0.0.1:${(listener.address() as AddressInfo).port}`,
      grpc.credentials.createInsecure(),
    );
    t.teardown(() => {
      client.close();
      server.forceShutdown();
      listener.close();
    });
    t.strictSame(await client.makeServerStreamRequest(path, identity, String, Buffer.alloc(0)).toArray(), texts);
    t.strictSame(intercepted, [path]);
  },
);
