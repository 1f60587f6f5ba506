/** The snapshot of one node for a cluster backup, as the command sees it through the API. */
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { SNAPSHOT_READ } from '../../api/methods/snapshots.js';
import type { ResultOf } from '../../api/methods/table.js';
import { CommandError, EXIT } from '../exit.js';
import { ApiError, type ClientOptions, call, download } from '../remote/api-client.js';

type Prepared = ResultOf<'storage.snapshot.prepare'>;

/** A request is repeated for this long. A node keeps a snapshot for 60 seconds without one. */
const RETRY_MS = 45_000;
const RETRY_INTERVAL_MS = 250;
const TEMPORARY_ERRORS = ['not_ready', 'overloaded', 'timeout'];
const CHECKSUM_BYTES = 4;

export class NodeSnapshot {
  private isReleased = false;

  private constructor(
    private readonly options: ClientOptions,
    readonly node: string,
    readonly prepared: Prepared,
    private readonly signal: AbortSignal,
  ) {}

  /** Resolves with null if the node runs a release without snapshots. `signal` ends the retries of all later requests. */
  static async begin(options: ClientOptions, node: string, signal: AbortSignal): Promise<NodeSnapshot | null> {
    try {
      return new NodeSnapshot(options, node, await call(options, '/v2/storage.snapshot.prepare', { node }), signal);
    } catch (error) {
      if (error instanceof ApiError && error.kind === 'no_such_method') return null;
      throw error;
    }
  }

  /** Resolves with true once the node can take the snapshot. */
  async prepare(database: boolean): Promise<boolean> {
    return (await this.retry(() => this.call<Prepared>('prepare', { database }))).ready;
  }

  take(): Promise<ResultOf<'storage.snapshot.take'>> {
    return this.retry(() => this.call('take'));
  }

  async read(path: string, offset: number): Promise<Buffer> {
    const query = new URLSearchParams({ node: this.node, id: this.prepared.id, path, offset: String(offset) });
    const body = await this.retry(() => download(this.options, `${SNAPSHOT_READ.path}?${query}`));
    const data = body.subarray(0, -CHECKSUM_BYTES);
    if (body.length >= CHECKSUM_BYTES && crc32(data) === body.readUInt32LE(data.length)) return data;
    throw new CommandError(EXIT.refused, `a part of ${path} was altered on its way; check the proxies before the API`);
  }

  /** Never fails, because the node also releases a snapshot that is no longer used. */
  async release(): Promise<void> {
    if (this.isReleased) return;
    this.isReleased = true;
    await this.call('release').catch((error) => (error instanceof CommandError ? undefined : Promise.reject(error)));
  }

  private call<Result>(step: string, params: object = {}): Promise<Result> {
    return call(this.options, `/v2/storage.snapshot.${step}`, { node: this.node, id: this.prepared.id, ...params });
  }

  /** The API address can lead to another node for each request, and that node may be restarting or have an older release. */
  private async retry<Result>(request: () => Promise<Result>): Promise<Result> {
    for (const deadline = performance.now() + RETRY_MS; ; await sleep(RETRY_INTERVAL_MS)) {
      this.signal.throwIfAborted();
      try {
        return await request();
      } catch (error) {
        if (!isTemporary(error) || performance.now() > deadline) throw error;
      }
    }
  }
}

function isTemporary(error: unknown): boolean {
  if (error instanceof ApiError) return [...TEMPORARY_ERRORS, 'no_such_method'].includes(error.kind);
  return error instanceof CommandError && error.code === EXIT.unreachable;
}
