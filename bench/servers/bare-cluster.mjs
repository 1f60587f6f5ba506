/**
 * One node of a minimal cluster on the libraries that lumesh uses: uWebSockets.js for clients, node:http for HTTP
 * publishes, and a grpc-js stream between nodes. Clients exchange the same messages with it as with lumesh, so it shows
 * what that protocol costs without Lua, validation, access checks, limits, timeouts or membership.
 *
 * The arguments are the gRPC ports of the nodes to connect to. As in lumesh, a subscribe is confirmed when the peers
 * have registered it, a publish is answered with the delivery counts, and each event-loop iteration sends one batch.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { uws } from '../../dist/src/listeners/uws.js';
import { openPeerStreams } from './peer-streams.mjs';

/** The first byte of a batch. */
const [PUBLISHES, REGISTRATIONS, COUNTS] = [0, 1, 2];
/** A topic is the cheapest way to send a smaller message to several sockets. */
const LARGE_BYTES = 16 * 1024;

/** Maps each channel to its local sockets and its interested peers. */
const channels = new Map();
const peers = [];
let writers = [];
let isFlushScheduled = false;

function channelOf(name) {
  if (!channels.has(name)) channels.set(name, { sockets: [], onTopic: 0, peers: [] });
  return channels.get(name);
}

function flushSoon() {
  if (!isFlushScheduled) setImmediate(flush);
  isFlushScheduled = true;
}

function flush() {
  isFlushScheduled = false;
  for (const ws of writers) {
    if (ws.isOpen) ws.cork(() => ws.queue.forEach((data) => void ws.send(data)));
    ws.queue = [];
  }
  writers = [];
  for (const peer of peers) peer.flush();
}

function send(ws, data) {
  if (ws.queue.push(data) === 1) writers.push(ws);
  flushSoon();
}

/** Returns the number of local deliveries. */
function deliver(name, channel, data) {
  const { sockets } = channel;
  if (sockets.length < 2 || data.length >= LARGE_BYTES) for (const ws of sockets) send(ws, data);
  else {
    // Sockets join the topic only when it is used, because large messages cost more on a socket that has a topic.
    while (channel.onTopic < sockets.length) sockets[channel.onTopic++].subscribe(name);
    app.publish(name, data);
  }
  return sockets.length;
}

function publish(name, text, done) {
  const channel = channelOf(name);
  const data = Buffer.from(text);
  const request = { name, data, done, count: deliver(name, channel, data), waiting: channel.peers.length };
  for (const peer of channel.peers) peer.queued[PUBLISHES].push(request);
  if (request.waiting === 0) done(request.count);
  flushSoon();
}

function subscribe(ws, name) {
  const channel = channelOf(name);
  ws.channels.push(channel);
  channel.sockets = [...channel.sockets, ws];
  const done = () => send(ws, `{"op":"subscribe","channel":"${name}","success":true}`);
  const request = { name, data: null, done, count: 0, waiting: peers.length };
  for (const peer of peers) peer.queued[REGISTRATIONS].push(request);
  flushSoon();
}

/** A stream to another node, which answers each batch with one count per request. */
class Peer {
  queued = [[], []];
  #unanswered = [];

  constructor(stream) {
    this.stream = stream.on('data', (batch) => this.#receive(batch));
    peers.push(this);
  }

  flush() {
    for (const [kind, requests] of this.queued.entries()) {
      if (requests.length === 0) continue;
      this.queued[kind] = [];
      this.#unanswered.push(requests);
      this.stream.write(encode(kind, requests));
    }
  }

  #receive(batch) {
    if (batch[0] === COUNTS) return this.#complete(batch);
    const counts = [COUNTS];
    for (let at = 1; at < batch.length;) {
      const [nameEnd, size] = [at + 3 + batch[at], batch.readUInt16LE(at + 1)];
      const name = batch.toString('latin1', at + 3, nameEnd);
      at = nameEnd + size;
      const channel = channelOf(name);
      const count = batch[0] === PUBLISHES ? deliver(name, channel, batch.subarray(nameEnd, at)) : 0;
      if (batch[0] === REGISTRATIONS && !channel.peers.includes(this)) channel.peers = [...channel.peers, this];
      counts.push(count & 0xff, count >> 8);
    }
    // uWebSockets.js writes to the subscribers at the end of this iteration, and the counts follow.
    setImmediate(() => setImmediate(() => this.stream.write(Buffer.from(counts))));
  }

  #complete(counts) {
    this.#unanswered.shift().forEach((request, i) => {
      request.count += counts.readUInt16LE(1 + 2 * i);
      if (--request.waiting === 0) request.done(request.count);
    });
  }
}

/** Writes each request as the length of its channel name, the length of its data, the name and the data. */
function encode(kind, requests) {
  const batch = Buffer.allocUnsafe(
    requests.reduce((sum, { name, data }) => sum + 3 + name.length + (data?.length ?? 0), 1),
  );
  let at = batch.writeUInt8(kind);
  for (const { name, data } of requests) {
    at = batch.writeUInt16LE(data?.length ?? 0, batch.writeUInt8(name.length, at));
    at += batch.write(name, at, 'latin1');
    at += data?.copy(batch, at) ?? 0;
  }
  return batch;
}

function serveHttp(request, response) {
  let text = '';
  request.on('data', (bytes) => {
    text += bytes;
  });
  request.on('end', () => {
    const { channel, data } = JSON.parse(text);
    publish(channel, data, (delivered) => {
      const body = `{"delivered":${delivered},"failed":0,"unconfirmed":[],"position":null}`;
      response.writeHead(200, ['content-type', 'application/json', 'content-length', body.length]).end(body);
    });
  });
}

function serveWebSocket(ws, message) {
  const { op, channel, p, i } = JSON.parse(Buffer.from(message).toString());
  if (op === 'subscribe') subscribe(ws, channel);
  else publish(p.c, p.d, (count) => send(ws, `{"E":null,"r":{"s":${count},"f":0},"i":${i}}`));
}

const peerPort = await openPeerStreams(process.argv.slice(2), (stream) => new Peer(stream));

const api = createServer(serveHttp).listen(0, '127.0.0.1');
await once(api, 'listening');

const app = uws()
  .App()
  .ws('/*', {
    maxPayloadLength: 1 << 20,
    maxBackpressure: 64 << 20,
    idleTimeout: 0,
    open: (ws) => Object.assign(ws, { isOpen: true, queue: [], channels: [] }),
    message: serveWebSocket,
    close(ws) {
      ws.isOpen = false;
      for (const channel of ws.channels) {
        channel.sockets = channel.sockets.filter((other) => other !== ws);
        channel.onTopic = 0;
      }
    },
  });
app.listen('127.0.0.1', 0, (socket) =>
  process.send({ port: uws().us_socket_local_port(socket), apiPort: api.address().port, peerPort }),
);
process.on('disconnect', () => process.exit());
