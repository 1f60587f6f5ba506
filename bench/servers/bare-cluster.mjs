/**
 * One node of a minimal cluster on the libraries that lumesh uses: node:http for publishes, a grpc-js stream between
 * nodes, and uWebSockets.js for clients. It shows what these libraries cost without routing, validation or limits.
 *
 * The arguments are the gRPC ports of the nodes that receive this node's publishes. As in lumesh, the publishes of one
 * event-loop iteration form a batch, and each node returns its delivery counts. WebSocket clients use the protocol of
 * bare.mjs.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { uws } from '../../dist/src/gateway/uws.js';

const PATH = '/bare.Peer/Data';
const OPTIONS = { 'grpc.enable_retries': 0, 'grpc.enable_channelz': 0, 'grpc.enable_http_proxy': 0 };
const encode = (value) => Buffer.from(JSON.stringify(value));
const decode = (bytes) => JSON.parse(bytes.toString());
const ignore = () => {};

let pending = [];
const links = process.argv.slice(2).map(dial);

function publish(channel, data, done) {
  if (pending.push({ message: [channel, data], done, delivered: 0, waiting: links.length }) === 1) setImmediate(flush);
}

function flush() {
  const batch = pending;
  pending = [];
  for (const send of links) send(batch);
}

/** Opens a stream to another node and returns a function that sends a batch on it. */
function dial(port) {
  const client = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), OPTIONS);
  const stream = client.makeBidiStreamRequest(PATH, encode, decode).on('error', ignore);
  const unacknowledged = [];
  stream.on('data', (counts) => {
    unacknowledged.shift().forEach((entry, i) => {
      entry.delivered += counts[i];
      if (--entry.waiting === 0) entry.done(entry.delivered);
    });
  });
  return (batch) => {
    unacknowledged.push(batch);
    stream.write(batch.map((entry) => entry.message));
  };
}

function servePeer(stream) {
  stream.on('error', ignore).on('data', (messages) => {
    for (const [channel, data] of messages) app.publish(channel, data);
    const counts = messages.map(([channel]) => app.numSubscribers(channel));
    // uWebSockets.js writes to the subscribers at the end of this iteration, and the counts follow.
    setImmediate(() => setImmediate(() => stream.write(counts)));
  });
}

function serveHttp(request, response) {
  let text = '';
  request.on('data', (bytes) => {
    text += bytes;
  });
  request.on('end', () => {
    const { channel, data } = JSON.parse(text);
    publish(channel, data, (delivered) => {
      const body = `{"delivered":${delivered}}`;
      response.writeHead(200, ['content-type', 'application/json', 'content-length', body.length]).end(body);
    });
  });
}

function serveClient(ws, message, binary) {
  const bytes = Buffer.from(message);
  if (binary) return publish(bytes.toString('utf8', 1, bytes[0] + 1), bytes.toString('utf8', bytes[0] + 1), ignore);
  ws.subscribe(bytes.toString().slice(2));
  ws.send('ok');
}

const peers = new grpc.Server(OPTIONS);
const method = { requestStream: true, responseStream: true, requestDeserialize: decode, responseSerialize: encode };
peers.addService({ Data: { path: PATH, ...method } }, { Data: servePeer });
const peerPort = await promisify(peers.bindAsync).call(peers, '127.0.0.1:0', grpc.ServerCredentials.createInsecure());

const api = createServer(serveHttp).listen(0, '127.0.0.1');
await once(api, 'listening');

const app = uws()
  .App()
  .ws('/*', { maxBackpressure: 64 << 20, idleTimeout: 0, message: serveClient });
app.listen('127.0.0.1', 0, (socket) =>
  process.send({ port: uws().us_socket_local_port(socket), apiPort: api.address().port, peerPort }),
);
process.on('disconnect', () => process.exit());
