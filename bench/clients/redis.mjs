/** A minimal Redis Pub/Sub (RESP2) subscriber with the interface of RawClient (websocket.mjs). */
import { connect } from 'node:net';

const READ_BUFFER = Buffer.allocUnsafe(1 << 18);
const DOLLAR = 36;
const CR = 13;

export class RedisClient {
  lastNumber = 0;
  onClose = () => {};
  #socket;
  #rest = null;
  /** The bytes that precede the payload length in each message, or null before subscribing. */
  #head = null;
  #receive = null;
  #subscribed = () => {};

  static open({ port }) {
    return new Promise((resolve, reject) => {
      const client = new RedisClient();
      const callback = (size, buffer) => {
        client.#read(buffer, size);
        return true;
      };
      client.#socket = connect({ port, host: '127.0.0.1', noDelay: true, onread: { buffer: READ_BUFFER, callback } });
      client.#socket.once('connect', () => resolve(client));
      client.#socket.once('error', reject);
      client.#socket.once('close', () => client.onClose(client));
    });
  }

  /** Subscribes to one channel and resolves on confirmation. */
  subscribe(channel) {
    this.#socket.write(`SUBSCRIBE ${channel}\r\n`);
    this.#head = `*3\r\n$7\r\nmessage\r\n$${channel.length}\r\n${channel}\r\n$`.length;
    return new Promise((resolve) => {
      this.#subscribed = resolve;
    });
  }

  /** Calls `receive(client, buffer, start, end)` for each message. The buffer is valid only during the call. */
  listen(receive) {
    this.#receive = receive;
  }

  close() {
    this.#socket.destroy();
  }

  #read(buffer, size) {
    let bytes = buffer;
    let end = size;
    if (this.#rest !== null) {
      bytes = Buffer.concat([this.#rest, buffer.subarray(0, size)]);
      end = bytes.length;
    }
    const at = this.#receive === null ? this.#confirmed(bytes, end) : this.#messages(bytes, end);
    this.#rest = at < end ? Buffer.from(bytes.subarray(at, end)) : null;
  }

  /** Parses the subscribe confirmation, whose prefix is two bytes longer than that of a message. */
  #confirmed(bytes, end) {
    const text = bytes.latin1Slice(0, end);
    if (text.startsWith('-')) throw new Error(text);
    const over = /:1\r\n/.exec(text);
    if (over === null) return 0;
    this.#subscribed();
    return over.index + over[0].length;
  }

  #messages(bytes, end) {
    let at = 0;
    for (;;) {
      let digit = at + this.#head;
      if (digit >= end) return at;
      if (bytes[digit - 1] !== DOLLAR)
        throw new Error(`expected a Pub/Sub message, received ${bytes.latin1Slice(at, end)}`);
      let length = 0;
      while (digit < end && bytes[digit] !== CR) length = length * 10 + bytes[digit++] - 48;
      const start = digit + 2;
      if (start + length + 2 > end) return at;
      this.#receive(this, bytes, start, start + length);
      at = start + length + 2;
    }
  }
}

/** Opens a pipelining publisher, which sums the receiver counts in `success`. */
export function openPublisher(port) {
  const publisher = { answered: 0, success: 0, fail: 0 };
  return new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }, () => resolve(publisher));
    let batch = [];
    let number = 0;
    socket.on('data', (bytes) => {
      for (const byte of bytes) {
        if (byte >= 48 && byte <= 57) number = number * 10 + byte - 48;
        else if (byte === CR) {
          publisher.answered++;
          publisher.success += number;
          number = 0;
        } else if (byte !== 58 && byte !== 10) throw new Error(`publish refused: ${bytes}`);
      }
    });
    publisher.publish = (channel, payload) =>
      batch.push(
        `*3\r\n$7\r\nPUBLISH\r\n$${channel.length}\r\n${channel}\r\n$${payload.length}\r\n${payload.latin1Slice()}\r\n`,
      );
    publisher.flush = () => {
      socket.write(batch.join(''), 'latin1');
      batch = [];
    };
    publisher.close = () => socket.destroy();
  });
}
