/**
 * Publishes to Centrifugo over gRPC, in single calls or in batches. For batches, channels are partitioned into lanes with one
 * batch in flight each, which preserves order within a channel and still allows concurrency.
 */
import { connect } from 'node:http2';

const LANES = 16;
const SERVICE = '/centrifugal.centrifugo.api.CentrifugoApi';
/** The expected reply to each publish: Reply { publish: {} }. */
const DONE = Buffer.from([0x0a, 0x02, 0x22, 0x00]);
/** The first byte of a PublishResponse that has a result and no error. */
const RESULT_TAG = 0x12;
const HEAD = 5;

/** Encodes a length-delimited protobuf field. */
function field(number, bytes) {
  const head = [(number << 3) | 2];
  let { length } = bytes;
  for (; length > 127; length >>= 7) head.push(0x80 | (length & 0x7f));
  return Buffer.concat([Buffer.from([...head, length]), bytes]);
}

/** Encodes one command of BatchRequest { commands: [{ publish: { channel, data } }] }. */
const commandOf = (channel, data) =>
  field(1, field(4, Buffer.concat([field(1, Buffer.from(channel)), field(2, data)])));

/** Sends a unary call whose request consists of these fields, and returns its stream. */
function startCall(session, method, fields, metadata) {
  const body = Buffer.concat([Buffer.alloc(HEAD), ...fields]);
  body.writeUInt32BE(body.length - HEAD, 1);
  const headers = {
    ':method': 'POST',
    ':path': `${SERVICE}/${method}`,
    'content-type': 'application/grpc',
    te: 'trailers',
  };
  return session.request({ ...headers, ...metadata }).end(body);
}

/** Returns a function that publishes one message per call. All calls share a connection, which ends with the server. */
export function unaryPublisher(port, apiKey) {
  let session;
  return ({ channel, data, idempotency_key: key }) => {
    // The open calls report an error of the connection.
    session ??= connect(`http://127.0.0.1:${port}`).on('error', () => {});
    const fields = [
      field(1, Buffer.from(channel)),
      field(2, Buffer.from(JSON.stringify(data))),
      field(6, Buffer.from(key)),
    ];
    const call = startCall(session, 'Publish', fields, { authorization: `apikey ${apiKey}` });
    return new Promise((resolve, reject) => {
      const chunks = [];
      call.on('data', (chunk) => chunks.push(chunk)).on('error', reject);
      call.on('end', () => {
        const bytes = Buffer.concat(chunks);
        if (bytes[HEAD] === RESULT_TAG) resolve();
        else reject(new Error(`publish refused: ${bytes.latin1Slice()}`));
      });
    });
  };
}

class Lane {
  #session;
  #commands = [];
  #busy = false;

  constructor(session) {
    this.#session = session;
  }

  add(command) {
    this.#commands.push(command);
  }

  flush() {
    if (this.#busy || this.#commands.length === 0) return;
    this.#busy = true;
    const count = this.#commands.length;
    const call = startCall(this.#session, 'Batch', this.#commands);
    this.#commands = [];
    const answer = [];
    call.on('data', (chunk) => answer.push(chunk));
    call.once('end', () => {
      // A workload can end when its messages are delivered, before the last response arrives.
      if (this.#session.destroyed) return;
      const bytes = Buffer.concat(answer);
      if (bytes.length !== HEAD + count * DONE.length || !bytes.subarray(-DONE.length).equals(DONE))
        throw new Error(`publish refused: ${bytes.latin1Slice()}`);
      this.#busy = false;
      this.flush();
    });
  }
}

export async function openBatches(port) {
  const session = connect(`http://127.0.0.1:${port}`);
  await new Promise((resolve) => session.once('connect', resolve));
  const lanes = Array.from({ length: LANES }, () => new Lane(session));
  const laneOf = new Map();
  return {
    publish(channel, payload) {
      const lane = laneOf.get(channel) ?? lanes[laneOf.size % LANES];
      laneOf.set(channel, lane);
      lane.add(commandOf(channel, Buffer.from(`"${payload.latin1Slice()}"`)));
    },
    flush: () => lanes.forEach((lane) => void lane.flush()),
    close: () => session.destroy(),
  };
}
