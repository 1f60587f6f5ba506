/**
 * A minimal WebSocket client that uses little CPU, so that benchmarks measure the server. All clients share one read
 * buffer, and frames are masked with zeros, which leaves the payload unchanged.
 */
import { connect } from 'node:net';
import { connect as connectTls, createSecureContext } from 'node:tls';

const READ_BUFFER = Buffer.allocUnsafe(1 << 18);
const EMPTY = Buffer.alloc(0);
/** The servers of a benchmark have a self-signed certificate. */
const TLS = { secureContext: createSecureContext(), rejectUnauthorized: false };

export const TEXT = 1;
export const BINARY = 2;
const CLOSE = 8;
const PING = 9;
const PONG = 10;

export class RawClient {
  /** Called with (client, buffer, start, end) for each message. The buffer is valid only during the call. */
  onMessage = null;
  /** Optional parser for a protocol on top of WebSocket. It receives each data frame and calls onMessage. */
  onFrame = null;
  onClose = (_client, _code) => {};
  /** The last sequence number received, maintained by the caller. */
  lastNumber = 0;
  /** True if the frame that is being handled is compressed. */
  isCompressed = false;
  #socket;
  #rest = EMPTY;
  /** Bytes missing from the partial frame. Only this much of the next read is copied. */
  #missingBytes = 0;
  #upgraded = null;
  /** Frames received before a listener was set. */
  #early = [];

  /** Opens a connection. `prepare` is called with the client before the first read. */
  static open({ port, host = '127.0.0.1', path = '/', headers = {}, tls = false }, prepare = () => {}) {
    return new Promise((resolve, reject) => {
      const client = new RawClient();
      prepare(client);
      client.#upgraded = () => resolve(client);
      client.#socket = (tls ? connectTls : connect)({
        ...(tls && TLS),
        port,
        host,
        onread: {
          buffer: READ_BUFFER,
          callback: (size, buffer) => {
            client.#read(buffer, size);
            return true;
          },
        },
      });
      client.#socket.setNoDelay(true);
      client.#socket.once('error', reject);
      client.#socket.once('close', () => {
        reject(new Error(`connection to port ${port} closed during the upgrade`));
        client.onClose(client, client.closeCode ?? 1006);
      });
      const extra = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
      client.#socket.write(
        `GET ${path} HTTP/1.1\r\nHost: ${host}:${port}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n${extra.join('')}\r\n`,
      );
    });
  }

  #read(buffer, size) {
    let at = 0;
    while (this.#rest.length > 0 && at < size) {
      const stop = Math.min(size, at + this.#missingBytes);
      const joined = Buffer.concat([this.#rest, buffer.subarray(at, stop)]);
      at = stop;
      this.#take(joined, 0, joined.length);
    }
    if (at < size) this.#take(buffer, at, size);
  }

  /** Handles complete frames and buffers the remainder. */
  #take(bytes, from, end) {
    const at = this.#upgraded ? this.#upgrade(bytes, from, end) : this.#frames(bytes, from, end);
    this.#rest = at < end ? Buffer.from(bytes.subarray(at, end)) : EMPTY;
  }

  #upgrade(bytes, from, end) {
    const head = bytes.subarray(0, end).indexOf('\r\n\r\n', from);
    this.#missingBytes = Number.POSITIVE_INFINITY;
    if (head < 0) return from;
    const status = bytes.toString('latin1', from, from + 12);
    if (!status.endsWith('101')) {
      this.#socket.destroy(new Error(`upgrade refused: ${bytes.toString('latin1', from, end)}`));
      return end;
    }
    this.#upgraded();
    this.#upgraded = null;
    return this.#frames(bytes, head + 4, end);
  }

  /** Dispatches complete frames and returns the offset of the first incomplete one. */
  #frames(bytes, from, end) {
    let at = from;
    while (end - at >= 2) {
      const opcode = bytes[at] & 0x0f;
      let length = bytes[at + 1];
      let start = at + 2;
      if (length === 126) {
        start = at + 4;
        if (end < start) break;
        length = (bytes[at + 2] << 8) | bytes[at + 3];
      } else if (length === 127) {
        start = at + 10;
        if (end < start) break;
        length = bytes.readUInt32BE(at + 6);
      }
      if (end - start < length) {
        this.#missingBytes = start + length - end;
        return at;
      }
      this.isCompressed = (bytes[at] & 0x40) !== 0;
      at = start + length;
      if (opcode <= BINARY) this.#frame(bytes, start, at);
      else this.#control(opcode, bytes.subarray(start, at));
    }
    this.#missingBytes = 1;
    return at;
  }

  #frame(bytes, start, end) {
    const receive = this.onFrame ?? this.onMessage;
    if (receive === null) this.#early.push(Buffer.from(bytes.subarray(start, end)));
    else receive(this, bytes, start, end);
  }

  /** Sets onMessage and replays earlier frames. */
  listen(onMessage) {
    this.onMessage = onMessage;
    for (const bytes of this.#early.splice(0)) this.#frame(bytes, 0, bytes.length);
  }

  #control(opcode, payload) {
    if (opcode === PING) this.#socket.write(frame(payload, PONG));
    if (opcode === CLOSE) {
      this.closeCode = payload.length >= 2 ? payload.readUInt16BE(0) : 1005;
      this.#socket.end(frame(payload, CLOSE));
    }
  }

  /** Sends one or more encoded frames. */
  write(frames) {
    this.#socket.write(frames);
  }

  send(text) {
    this.#socket.write(frame(Buffer.from(text), TEXT));
  }

  pause() {
    this.#socket.pause();
  }

  close() {
    this.#socket.destroy();
  }
}

/** Connects to a system's address with its client class, which defaults to WebSocket. */
export const openClient = (address) => (address.Client ?? RawClient).open(address);

/** Encodes a client frame. */
export function frame(payload, opcode = TEXT) {
  const bytes = allocateFrame(payload.length, opcode);
  payload.copy(bytes, bytes.length - payload.length);
  return bytes;
}

/** Encodes a text frame with ASCII content. */
export function textFrame(text) {
  const bytes = allocateFrame(text.length, TEXT);
  bytes.latin1Write(text, bytes.length - text.length);
  return bytes;
}

/** Allocates a client frame and writes its header. */
function allocateFrame(length, opcode) {
  const head = length < 126 ? 6 : length < 65536 ? 8 : 14;
  const bytes = Buffer.allocUnsafe(head + length);
  bytes.fill(0, 0, head);
  bytes[0] = 0x80 | opcode;
  if (length < 126) bytes[1] = 0x80 | length;
  else if (length < 65536) {
    bytes[1] = 0x80 | 126;
    bytes.writeUInt16BE(length, 2);
  } else {
    bytes[1] = 0x80 | 127;
    bytes.writeUInt32BE(length, 6);
  }
  return bytes;
}

/** The Socket.IO pong. */
export const PONG_TEXT = frame(Buffer.from('3'));
