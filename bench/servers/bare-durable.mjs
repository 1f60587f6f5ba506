/**
 * One node of a minimal durable cluster on the libraries that lumesh uses: uWebSockets.js, grpc-js and LevelDB. Each node
 * leads a third of the channels, and a publish is acknowledged when all three nodes have synced it. There is no
 * validation, retention, deduplication or failover.
 *
 * The arguments are the data directory and the gRPC ports of the earlier nodes, whose number is this node's
 * index. A sync writes one record, so nothing can be read by channel.
 */
import { ClassicLevel } from 'classic-level';
import { uws } from '../../dist/src/listeners/uws.js';
import { openPeerStreams } from './peer-streams.mjs';

const NODES = 3;
/** A frame has its kind (1 byte), two numbers (4 bytes each), the length of its data (2 bytes) and the data. */
const [HELLO, APPEND, APPENDED, REPLICATE, SYNCED] = [0, 1, 2, 3, 4];
const HEADER_BYTES = 11;
const NO_DATA = Buffer.alloc(0);

const [directory, ...earlierPorts] = process.argv.slice(2);
const self = earlierPorts.length;
const database = new ClassicLevel(directory, { valueEncoding: 'buffer', compression: false, blockSize: 32_768 });
await database.open();

const peers = [];
const lastOffsets = new Map();
/** The entries that this node leads and has not acknowledged, and the number of entries before them. */
const uncommitted = [];
let committed = 0;
/** For each node, the number of this node's entries that it has synced. */
const synced = Array(NODES).fill(0);
let unwritten = [];
let isWriting = false;
let lastRecord = 0;
let client = null;
let responses = [];
let isFlushScheduled = false;

function flushSoon() {
  if (!isFlushScheduled) setImmediate(flush);
  isFlushScheduled = true;
}

function flush() {
  isFlushScheduled = false;
  if (!isWriting && unwritten.length > 0) void write();
  for (const peer of peers) peer?.flush();
  if (responses.length > 0) client.cork(() => responses.forEach((text) => void client.send(text)));
  responses = [];
}

function encode(frames) {
  const bytes = Buffer.allocUnsafe(frames.reduce((sum, { data }) => sum + HEADER_BYTES + data.length, 0));
  let at = 0;
  for (const { kind, first, second, data } of frames) {
    at = bytes.writeUInt32LE(second, bytes.writeUInt32LE(first, bytes.writeUInt8(kind, at)));
    at = bytes.writeUInt16LE(data.length, at);
    at += data.copy(bytes, at);
  }
  return bytes;
}

const padded = (number) => String(number).padStart(12, '0');

async function write() {
  const entries = unwritten;
  const own = committed + uncommitted.length;
  const received = peers.map((peer) => peer.received);
  unwritten = [];
  isWriting = true;
  await database.put(padded(++lastRecord), encode(entries), { sync: true });
  isWriting = false;
  peers.forEach((peer, node) => void peer.acknowledge(received[node]));
  onSynced(self, own);
  flushSoon();
}

function store(frame) {
  unwritten.push(frame);
  flushSoon();
}

function append(from, id, channel, data) {
  const offset = (lastOffsets.get(channel) ?? 0) + 1;
  const frame = { kind: REPLICATE, first: channel, second: offset, data };
  lastOffsets.set(channel, offset);
  uncommitted.push({ from, id, offset });
  for (const peer of peers) peer?.send(frame);
  store(frame);
}

function onSynced(node, count) {
  synced[node] = count;
  const entries = uncommitted.splice(0, Math.min(...synced) - committed);
  committed += entries.length;
  for (const { from, id, offset } of entries) {
    if (from === null) respond(id, offset);
    else from.send({ kind: APPENDED, first: id, second: offset, data: NO_DATA });
  }
}

function respond(id, offset) {
  responses.push(`{"E":null,"r":{"s":0,"f":0,"e":"bare","o":${offset}},"i":${id}}`);
  flushSoon();
}

class Peer {
  /** The number of entries that the peer has replicated to this node. */
  received = 0;
  #acknowledged = 0;
  #node = 0;
  #queued = [];

  constructor(stream) {
    this.stream = stream.on('data', (batch) => this.#receive(batch));
    stream.write(encode([{ kind: HELLO, first: self, second: 0, data: NO_DATA }]));
  }

  send(frame) {
    this.#queued.push(frame);
    flushSoon();
  }

  acknowledge(count) {
    if (count > this.#acknowledged) this.send({ kind: SYNCED, first: count, second: 0, data: NO_DATA });
    this.#acknowledged = count;
  }

  flush() {
    if (this.#queued.length > 0) this.stream.write(encode(this.#queued));
    this.#queued = [];
  }

  #receive(batch) {
    for (let at = 0; at < batch.length;) {
      const [kind, first, second] = [batch[at], batch.readUInt32LE(at + 1), batch.readUInt32LE(at + 5)];
      const data = batch.subarray(at + HEADER_BYTES, at + HEADER_BYTES + batch.readUInt16LE(at + 9));
      at += HEADER_BYTES + data.length;
      if (kind === APPEND) append(this, first, second, data);
      else if (kind === APPENDED) respond(first, second);
      else if (kind === SYNCED) onSynced(this.#node, first);
      else if (kind === REPLICATE) {
        this.received++;
        store({ kind, first, second, data });
      } else {
        this.#node = first;
        peers[first] = this;
      }
    }
  }
}

function serveWebSocket(ws, message) {
  const { p, i } = JSON.parse(Buffer.from(message).toString());
  const channel = Number(p.c.slice(p.c.indexOf('.') + 1));
  const data = Buffer.from(p.d);
  client = ws;
  if (channel % NODES === self) append(null, i, channel, data);
  else peers[channel % NODES].send({ kind: APPEND, first: i, second: channel, data });
}

const peerPort = await openPeerStreams(earlierPorts, (stream) => new Peer(stream));
uws()
  .App()
  .ws('/*', { maxBackpressure: 64 << 20, idleTimeout: 0, message: serveWebSocket })
  .listen('127.0.0.1', 0, (socket) => process.send({ port: uws().us_socket_local_port(socket), peerPort }));
process.on('disconnect', () => process.exit());
