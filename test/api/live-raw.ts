/** A raw HTTP client for tests. It writes arbitrary bytes and reads responses one at a time. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export class RawHttp {
  /** Unread chunks. They are concatenated lazily because a large response arrives in thousands of chunks. */
  private pieces: Buffer[] = [];
  private size = 0;
  private wake: () => void = () => {};
  private finished = false;
  /** Resolves when the server closes or resets the connection. */
  readonly closed: Promise<void>;

  private constructor(readonly socket: Socket) {
    socket.on('data', (chunk) => {
      this.pieces.push(chunk);
      this.size += chunk.length;
      this.wake();
    });
    socket.on('error', () => {});
    this.closed = new Promise((resolve) => {
      const end = (): void => {
        this.finished = true;
        this.wake();
        resolve();
      };
      socket.once('end', end).once('close', end);
    });
  }

  static async open(port: number): Promise<RawHttp> {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
    await once(socket, 'connect');
    return new RawHttp(socket);
  }

  private get bytes(): Buffer {
    if (this.pieces.length !== 1) this.pieces = [Buffer.concat(this.pieces)];
    return this.pieces[0];
  }

  write(bytes: string | Uint8Array): this {
    this.socket.write(bytes);
    return this;
  }

  /** Reads text up to and including `end`. */
  private async until(end: string): Promise<string> {
    for (;;) {
      const at = this.bytes.indexOf(end);
      if (at >= 0) return this.take(at + end.length);
      await this.more();
    }
  }

  private async more(): Promise<void> {
    if (this.finished)
      throw new Error(`the connection ended after ${JSON.stringify(this.bytes.toString('utf8', 0, 1000))}`);
    await new Promise<void>((resolve) => {
      this.wake = resolve;
    });
  }

  private take(size: number): string {
    const text = this.bytes.subarray(0, size).toString();
    this.pieces = [this.bytes.subarray(size)];
    this.size -= size;
    return text;
  }

  /** Reads the next response. Pass `head` for a HEAD request, whose response has no body. */
  async answer(head = false): Promise<Answer> {
    const [first, ...lines] = (await this.until('\r\n\r\n')).trimEnd().split('\r\n');
    const headers: Record<string, string> = {};
    for (const line of lines) headers[line.slice(0, line.indexOf(':'))] = line.slice(line.indexOf(':') + 2);
    const size = head ? 0 : Number(headers['content-length'] ?? 0);
    while (this.size < size) await this.more();
    return { status: Number(/^HTTP\/1\.1 (\d{3}) /.exec(first)?.[1]), headers, body: this.take(size) };
  }

  /** Sends a request and reads its response. */
  request(bytes: string | Uint8Array): Promise<Answer> {
    return this.write(bytes).answer();
  }

  close(): void {
    this.socket.destroy();
  }
}

/** Builds a request with a Host header that every node accepts. */
export function request(line: string, headers: readonly string[] = [], body = '', version = '1.1'): string {
  return [`${line} HTTP/${version}`, 'Host: localhost', ...headers, '', body].join('\r\n');
}

/** Builds a request that publishes `data` to channel "c". */
export function publish(data: string, headers: readonly string[] = []): string {
  const body = JSON.stringify({ c: 'c', d: data });
  return request('POST /v1/mesh/publish', [`Content-Length: ${Buffer.byteLength(body)}`, ...headers], body);
}
