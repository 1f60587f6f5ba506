/** Imports resumable streams through a Durable Streams listener. Producer headers make each append safe to repeat. */
import { fetch, type Headers } from 'undici';
import { CommandError, EXIT } from '../exit.js';
import { ApiError, authHeaders, dispatcherFor, firstLine, timeoutSeconds, unreachable } from '../remote/api-client.js';
import type { Retrier } from '../remote/retrier.js';
import { atLine, type LineOf } from './import-lines.js';

type Append = LineOf<'append'>;
type Target = Pick<Append, 'stream' | 'contentType' | 'closed' | 'number'>;

interface Request {
  readonly method: 'GET' | 'PUT' | 'POST';
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Buffer;
  /** Set if status 409 is an expected response, because the stream may already exist in another state. */
  readonly mayConflict?: true;
}

export class StreamImporter {
  readonly streams = { imported: 0, skipped: 0 };
  /** The streams that the file has named so far, with the number of their lines. Null for a stream that is skipped. */
  private readonly seen = new Map<string, (Target & { seq: number }) | null>();

  constructor(
    private readonly api: Retrier,
    private readonly baseUrl: string,
    private readonly producer: string,
  ) {}

  async add(line: Append): Promise<void> {
    const { stream, contentType, closed, number, text, base64 } = line;
    if (!this.seen.has(stream)) {
      const isOwn = await this.open(line);
      this.seen.set(stream, isOwn ? { stream, contentType, closed, number, seq: 0 } : null);
      this.streams[isOwn ? 'imported' : 'skipped']++;
    }
    const target = this.seen.get(stream);
    const body = text ?? Buffer.from(base64!, 'base64');
    if (target) await this.send(line, { method: 'POST', headers: this.stamp(target.seq++), body });
  }

  /** Closes the streams that had been closed. Their lines may be anywhere in the file, so this comes last. */
  async finish(): Promise<void> {
    for (const target of this.seen.values())
      if (target?.closed) await this.send(target, { method: 'POST', headers: { 'stream-closed': 'true' } });
  }

  /**
   * Creates the stream if it is missing, and returns true if the import may append to it. An existing stream qualifies
   * if it is empty, or if an earlier run of this import has left it open.
   */
  private async open(line: Append): Promise<boolean> {
    const { status } = await this.send(line, { method: 'PUT', mayConflict: true });
    if (status !== 200) return status === 201;
    // Find out whether an earlier run has appended. An append with a sequence number that is too high stores nothing,
    // and its response has the number that the stream expects from this producer.
    const headers = this.stamp(Number.MAX_SAFE_INTEGER);
    const probe = await this.send(line, { method: 'POST', headers, body: '0', mayConflict: true });
    if (Number(probe.headers.get('producer-expected-seq')) > 0) return true;
    return ['', '[]'].includes((await this.send(line, { method: 'GET' })).body);
  }

  private stamp(seq: number): Record<string, string> {
    return { 'producer-id': this.producer, 'producer-epoch': '0', 'producer-seq': `${seq}` };
  }

  private send(
    { stream, contentType, number }: Target,
    { mayConflict, ...request }: Request,
  ): Promise<{ status: number; headers: Headers; body: string }> {
    const { options } = this.api;
    const url = `${this.baseUrl.replace(/\/$/, '')}/${encodeURIComponent(stream)}`;
    const init = {
      ...request,
      headers: { ...authHeaders(options), 'content-type': contentType, ...request.headers },
      dispatcher: dispatcherFor(options),
    };
    const attempt = async () => {
      try {
        const response = await fetch(url, { ...init, signal: AbortSignal.timeout(timeoutSeconds(options) * 1000) });
        const { ok, status, headers } = response;
        const body = await response.text();
        if (ok || (status === 409 && mayConflict)) return { status, headers, body };
        const retry = status === 429 || status === 503;
        throw new ApiError({ code: `status ${status}`, message: `the stream ${stream}: ${firstLine(body)}`, retry });
      } catch (error) {
        if (error instanceof CommandError) throw error;
        const { message } = unreachable({ ...options, api: this.baseUrl }, error);
        throw new CommandError(EXIT.unreachable, message.replace('--api', '--streams'));
      }
    };
    return this.api.run(attempt).catch((error) => Promise.reject(atLine(number, error)));
  }
}
