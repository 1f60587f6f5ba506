/** A connection to the Redis adapter that keeps what came, as latin1 text. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Test } from 'tap';
import { until } from '../../until.js';

export class Raw {
  text = '';
  readonly closed: Promise<void>;

  /** `socket` may be one with TLS. */
  constructor(readonly socket: Socket) {
    socket.on('data', (bytes) => {
      this.text += bytes.toString('latin1');
    });
    socket.on('error', () => undefined);
    socket.on('end', () => socket.end());
    this.closed = once(socket, 'close').then(() => undefined);
  }

  /** `address`: host:port. */
  static async open(t: Test, address: string): Promise<Raw> {
    const at = address.lastIndexOf(':');
    const socket = connect({ host: address.slice(0, at), port: Number(address.slice(at + 1)), allowHalfOpen: true });
    await once(socket, 'connect');
    t.teardown(() => socket.destroy());
    return new Raw(socket);
  }

  /** Sends it and waits for exactly that answer. */
  async ask(bytes: string, answer: string): Promise<void> {
    this.socket.write(Buffer.from(bytes, 'latin1'));
    await this.expect(answer);
  }

  /** Subscribes to its first channel. */
  subscribe(channel: string): Promise<void> {
    return this.ask(words('SUBSCRIBE', channel), `*3\r\n$9\r\nsubscribe\r\n$${channel.length}\r\n${channel}\r\n:1\r\n`);
  }

  async expect(answer: string): Promise<void> {
    let over = false;
    void this.closed.then(() => {
      over = true;
    });
    await until(() => this.text.length >= answer.length || over);
    if (this.text !== answer) throw new Error(`expected ${JSON.stringify(answer)}, got ${JSON.stringify(this.text)}`);
    this.text = '';
  }

  /** Sends it and returns what is answered, up to and with `end`. */
  async tell(bytes: string, end = '\r\n'): Promise<string> {
    this.socket.write(Buffer.from(bytes, 'latin1'));
    await until(() => this.text.endsWith(end));
    const { text } = this;
    this.text = '';
    return text;
  }
}

/** A request, or a message of RESP2, as its words on the wire. */
export function words(...all: readonly string[]): string {
  return `*${all.length}\r\n${all.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}
