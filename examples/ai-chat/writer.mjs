/** Writes an answer to a stream, as one line of JSON for each chunk. Each write is stored once, even if a node fails. */
import { setTimeout as delay } from 'node:timers/promises';

/** A long line, such as an image, is split into several appends, because lumesh limits the size of a request. */
const APPEND_BYTES = 256 * 1024;
/** Shorter than the listener's `idleCloseSeconds`, so that a model that pauses is not mistaken for a dead backend. */
const HEARTBEAT_MS = 3000;
const MAX_ATTEMPTS = 120;

class StreamClosed extends Error {}

export class AnswerWriter {
  #seq = 0;
  #node = 0;
  #pending = [];
  #flushed = Promise.resolve();
  #failure = null;

  /** `urls` has the stream's URL on each node, or the one URL of a load balancer. */
  constructor(urls, login) {
    this.urls = urls;
    this.login = login;
  }

  create() {
    return this.#send('PUT', {});
  }

  /** Appends `text` and closes the stream in one step, unless it is already closed. Any process can call this. */
  async close(text) {
    await this.#send('POST', { 'stream-closed': 'true' }, text).catch((error) => {
      if (!(error instanceof StreamClosed)) throw error;
    });
  }

  /** Writes the chunks and closes the stream. Rejects if a write fails, unless someone else has closed the stream. */
  async writeAll(chunks) {
    const heartbeat = setInterval(() => this.#write('\n'), HEARTBEAT_MS);
    try {
      for await (const chunk of chunks) {
        if (this.#failure) break;
        this.#write(`${JSON.stringify(chunk)}\n`);
      }
    } finally {
      clearInterval(heartbeat);
      await this.#flushed;
      await this.close();
    }
    if (this.#failure && !(this.#failure instanceof StreamClosed)) throw this.#failure;
  }

  /** The text that arrives during one request is sent together in the next. */
  #write(text) {
    if (this.#pending.push(text) > 1) return;
    this.#flushed = this.#flushed.then(() => this.#flush()).catch((error) => (this.#failure = error));
  }

  async #flush() {
    const bytes = Buffer.from(this.#pending.splice(0).join(''));
    for (let at = 0; at < bytes.length && !this.#failure; at += APPEND_BYTES) {
      // lumesh recognizes a repeated request by these headers.
      const producer = { 'producer-id': 'model', 'producer-epoch': '0', 'producer-seq': `${this.#seq++}` };
      await this.#send('POST', producer, bytes.subarray(at, at + APPEND_BYTES));
    }
  }

  async #send(method, more, body) {
    const headers = { ...this.login, 'content-type': 'application/x-ndjson', ...more };
    for (let attempt = 1; ; attempt++, this.#node++) {
      const url = this.urls[this.#node % this.urls.length];
      const [status, text, isClosed] = await fetch(url, { method, headers, body, signal: AbortSignal.timeout(30_000) })
        .then(async (response) => [response.status, await response.text(), response.headers.has('stream-closed')])
        .catch(({ message }) => [0, message]);
      if (status >= 200 && status < 300) return;
      if (status === 409 && isClosed) throw new StreamClosed(text);
      const isTemporary = status === 0 || status === 429 || status >= 500;
      if (!isTemporary || attempt === MAX_ATTEMPTS)
        throw Object.assign(new Error(`Cannot write the answer: ${text}`), { status });
      await delay(500);
    }
  }
}
