/** gRPC calls on a plain HTTP/2 connection, for tests that must see or control the connection. */
import { once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import type { Test } from 'tap';
import type { Api } from '../../../src/api/api.js';

export const PUBLISH = '/lumesh.v1.Lumesh/Publish';
export const SUBSCRIBE = '/lumesh.v1.Lumesh/Subscribe';
/** A framed request whose first field, the channel, is "a". */
const CHANNEL_A = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x61]);

export async function openSession(t: Test, api: Api): Promise<ClientHttp2Session> {
  const session = connect(`http://127.0.0.1:${api.grpcPort}`).on('error', () => {});
  t.teardown(() => session.destroy());
  await once(session, 'remoteSettings');
  return session;
}

export function startCall(session: ClientHttp2Session, path: string, headers = {}): ClientHttp2Stream {
  const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...headers });
  return stream.on('error', () => {}).end(CHANNEL_A);
}

export const closed = (stream: ClientHttp2Stream): Promise<void> =>
  new Promise((resolve) => stream.resume().once('close', resolve));
