/** The snapshot of one node for a backup, as the command sees it through the API. */
import { SNAPSHOT_READ } from '../../api/methods/snapshots.js';
import type { ResultOf } from '../../api/methods/table.js';
import { SNAPSHOT_IDLE_SECONDS, withoutChecksum } from '../../storage/maintenance/snapshot-transfer.js';
import { CommandError, EXIT } from '../exit.js';
import { type ClientOptions, call, download } from '../remote/api-client.js';
import { retry } from './retry.js';

type Prepared = ResultOf<'storage.snapshot.prepare'>;

/** A request is repeated for this long, which ends before the node releases the snapshot. */
const RETRY_MS = (SNAPSHOT_IDLE_SECONDS - 15) * 1000;

export class NodeSnapshot {
  private isReleased = false;

  private constructor(
    private readonly options: ClientOptions,
    readonly node: string,
    readonly prepared: Prepared,
    private readonly signal: AbortSignal,
  ) {}

  /** `signal` ends the retries of all later requests. */
  static async begin(options: ClientOptions, node: string, signal: AbortSignal): Promise<NodeSnapshot> {
    const prepared = await retry(() => call<Prepared>(options, '/v2/storage.snapshot.prepare', { node }));
    return new NodeSnapshot(options, node, prepared, signal);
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
    const data = withoutChecksum(body);
    if (data !== null) return data;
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

  private retry<Result>(request: () => Promise<Result>): Promise<Result> {
    return retry(() => {
      this.signal.throwIfAborted();
      return request();
    }, RETRY_MS);
  }
}
