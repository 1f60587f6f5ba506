/** Starts token revocation on a node, and implements its admin methods. */
import { resolve } from 'node:path';
import type { Revocation, RevocationList } from '../../access/revocation-list.js';
import type { Admin } from '../../api/methods/table.js';
import type { Loaded } from '../../config/load.js';
import type { Config } from '../../config/schema.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import type { Log, Meter } from '../../core/ports.js';
import { MeshError } from '../../errors.js';
import { setSharedInterval } from '../../runtime/timers.js';
import type { Script } from '../../scripting/script.js';
import { RevocationFile } from '../../storage/files/revocation-file.js';
import type { CleanupStack } from '../cleanup-stack.js';
import { StartError } from '../running-node.js';
import { LocalRevocations } from './local-revocations.js';
import { RevocationReplication } from './replication.js';

const REPAIR_INTERVAL_MS = 1000;
const MAINTENANCE_INTERVAL_MS = 10_000;

interface RevocationDeps {
  readonly config: Config;
  readonly mesh: Mesh;
  readonly list: RevocationList;
  readonly scripts: readonly Script[];
  readonly log: Log;
  readonly meter: Meter;
}

/** Loads the saved revocations. The node must already have opened its data directory, if it has one. */
export async function startRevocations(
  { folder }: Loaded,
  deps: RevocationDeps,
  cleanup: CleanupStack,
): Promise<RevocationService> {
  const { config, mesh, list, scripts, log } = deps;
  const { directory } = config.storage;
  const file = directory === '' ? undefined : new RevocationFile(resolve(folder, directory));
  const saved = await file?.read().catch((error: Error) => {
    throw new StartError(`cannot read the token revocations in ${file.path}: ${error.message}`, { cause: error });
  });
  for (const record of saved ?? []) list.merge(record);
  const logins = scripts.map(({ access }) => access.logins);
  const local = new LocalRevocations(list, logins, file, log);
  const replication = new RevocationReplication(mesh, local);
  cleanup.add(() => local.close());
  cleanup.add(setSharedInterval(REPAIR_INTERVAL_MS, () => replication.repair()));
  cleanup.add(setSharedInterval(MAINTENANCE_INTERVAL_MS, () => local.maintain()));
  return new RevocationService(deps, replication);
}

const describe = ({ user, revokedAt, expiresAt }: Revocation) => ({
  user,
  revokedAt: new Date(revokedAt).toISOString(),
  expiresAt: new Date(expiresAt).toISOString(),
});

const notReady = (): MeshError =>
  new MeshError('not_ready', 'this node is joining or leaving the cluster; use another node');

export class RevocationService {
  private isCaughtUp = false;

  constructor(
    private readonly deps: RevocationDeps,
    private readonly replication: RevocationReplication,
  ) {}

  /** Fetches the revocations of the other nodes. A node calls this before it accepts clients. */
  async catchUp(): Promise<void> {
    const nodes = await this.replication.catchUp();
    if (nodes.length > 0)
      this.deps.log.warn(
        'some nodes did not send their token revocations; until they do, this node may accept revoked tokens',
        { nodes },
      );
    this.isCaughtUp = true;
  }

  private get isReady(): boolean {
    return this.isCaughtUp && this.deps.mesh.phase === 'ready';
  }

  readonly revoke: Admin['tokens.revoke'] = async ({ user, ttlSeconds }, done, fail) => {
    if (!this.isReady) return fail(notReady());
    const { list, config, log } = this.deps;
    const settings = config.clients.revocations;
    if (list.size >= settings.maxUsers && list.get(user) === undefined) {
      recordDrop(this.deps, 'revocation_limit', { user });
      const text = `cannot revoke the tokens: ${list.size} users have a revocation; raise clients.revocations.maxUsers`;
      return fail(new MeshError('overloaded', text));
    }
    const record = list.revocationOf(user, (ttlSeconds ?? settings.ttlSeconds) * 1000);
    const result = { ...describe(record), ...(await this.replication.distribute(record)) };
    log.info('tokens revoked', result);
    done(result);
  };

  readonly restore: Admin['tokens.restore'] = async ({ user }, done, fail) => {
    if (!this.isReady) return fail(notReady());
    const { list, log } = this.deps;
    // An undo applies only to the revocations that this node knows.
    const collected = await this.replication.collect(user);
    const restored = list.active(user) !== undefined;
    const record = list.undoOf(user);
    const { unconfirmed, unsupported } = record === undefined ? collected : await this.replication.distribute(record);
    const result = {
      restored,
      unconfirmed: [...new Set([...collected.unconfirmed, ...unconfirmed])].sort(),
      unsupported,
    };
    if (restored) log.info('token revocation undone', { user, ...result });
    done(result);
  };

  readonly list: Admin['tokens.revocations'] = ({ user, cursor, limit }, done, fail) => {
    if (!this.isCaughtUp) return fail(notReady());
    const { list } = this.deps;
    const users = user === '' ? list.all().map((record) => record.user) : [user];
    const active = users.filter((one) => one > cursor && list.active(one) !== undefined).sort();
    const revocations = active.slice(0, limit).map((one) => describe(list.get(one)!));
    done({ revocations, nextCursor: active.length > limit ? active[limit - 1] : null });
  };
}
