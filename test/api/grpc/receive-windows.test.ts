import { once } from 'node:events';
import t from 'tap';
import {
  CONNECTION_WINDOW_BYTES,
  DEFAULT_WINDOW_BYTES,
  STREAM_WINDOW_BYTES,
} from '../../../src/api/grpc/receive-windows.js';
import { InboundBudget } from '../../../src/flow-control/inbound-budget.js';
import { until } from '../../support/until.js';
import { live } from '../live.js';
import { closed, openSession, PUBLISH, startCall } from './raw-calls.js';

const PUBLISH_STREAM = '/lumesh.v1.Lumesh/PublishStream';
/** A framed request that publishes 16 KiB to the channel "a". */
const REQUEST = Buffer.concat([
  Buffer.from([0, 0, 0, 0x40, 7, 0x0a, 1, 0x61, 0x12, 0x80, 0x80, 1]),
  Buffer.alloc(16_384, 'x'),
]);
const requests = (count) => Buffer.concat(Array(count).fill(REQUEST));
const openStream = (session) =>
  session.request({ ':method': 'POST', ':path': PUBLISH_STREAM, 'content-type': 'application/grpc' }).resume();

for (const path of [PUBLISH, PUBLISH_STREAM])
  t.test(`gRPC windows: only an authenticated call of ${path} enlarges them`, async (t) => {
    const { api } = await live(t, { users: [{ username: 'shop', password: 'right-password' }] });
    const session = await openSession(t, api);
    await closed(startCall(session, path, { authorization: 'apikey wrong-password' }));
    t.equal(session.remoteSettings.initialWindowSize, DEFAULT_WINDOW_BYTES);
    await closed(startCall(session, path, { authorization: 'apikey right-password' }));
    t.equal(session.remoteSettings.initialWindowSize, STREAM_WINDOW_BYTES);
    t.ok(session.state.remoteWindowSize > CONNECTION_WINDOW_BYTES / 2);
  });

t.test('gRPC windows: above the budget they shrink without failing a stream, and later grow again', async (t) => {
  const { api, mesh } = await live(t, { unfinished: new InboundBudget(16 * STREAM_WINDOW_BYTES) });
  const session = await openSession(t, api);
  const first = openStream(session);
  await once(session, 'remoteSettings');
  // The node does not yet send a window update for this much data, so the smaller window starts below zero.
  first.write(requests(20));
  await until(() => mesh.published.length === 20);

  const streams = [first, ...Array.from({ length: 5 }, () => openStream(session))];
  const [{ initialWindowSize }] = await once(session, 'remoteSettings');
  t.equal(initialWindowSize, DEFAULT_WINDOW_BYTES);
  await Promise.all(streams.map((stream) => closed(stream.end(requests(10)))));
  t.equal(mesh.published.length, 80);

  await closed(startCall(session, PUBLISH));
  t.equal(session.remoteSettings.initialWindowSize, STREAM_WINDOW_BYTES);

  const later = Array.from({ length: 6 }, () => openStream(session));
  t.match(await once(session, 'remoteSettings'), [{ initialWindowSize: DEFAULT_WINDOW_BYTES }]);
  await Promise.all(later.map((stream) => closed(stream.end())));
});
