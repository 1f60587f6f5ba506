/** A minimal PublishStream client on a raw HTTP/2 stream. */
import { connect } from 'node:http2';

/** Opens a stream on a new connection. */
export function publishStream(port) {
  const session = connect(`http://127.0.0.1:${port}`);
  session.on('error', () => {});
  const stream = session.request({
    ':method': 'POST',
    ':path': '/lumesh.v1.Lumesh/PublishStream',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  return stream.on('error', () => {});
}

/** Encodes a protobuf varint of up to 16,383. */
const varint = (length) => (length < 128 ? [length] : [0x80 | (length & 0x7f), length >> 7]);

/** A framed PublishRequest { channel, data, id: 1 }. */
export function publishRequest(channel, data) {
  const body = Buffer.concat([
    Buffer.from([0x0a, ...varint(channel.length)]),
    Buffer.from(channel),
    Buffer.from([0x12, ...varint(data.length)]),
    Buffer.from(data),
    Buffer.from([0x20, 1]),
  ]);
  const head = Buffer.alloc(5);
  head.writeUInt32BE(body.length, 1);
  return Buffer.concat([head, body]);
}

/** Returns the error message of a PublishReply, or null. */
export function errorOf(reply) {
  for (let at = 0; at < reply.length;) {
    const tag = reply[at++];
    let value = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = reply[at++];
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) break;
    }
    // Field 5 is the error.
    if (tag === 0x2a) return reply.toString('utf8', at, at + value);
    if ((tag & 7) === 2) at += value;
  }
  return null;
}
