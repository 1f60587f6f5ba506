/** Implements the API methods that record a backup and clear the record. They work on any node, including a gateway. */
import type { Admin, Handler } from '../../api/methods/table.js';
import { TOLERANCE_MS } from '../../core/history/durable/disk/retention-clock.js';
import { MeshError } from '../../errors.js';
import type { BackupRecord } from '../../storage/files/backup-record-file.js';
import type { Offer, RecordExchange, Reply } from './exchange.js';
import { newerOf } from './local-record.js';

export type BackupRecordMethods = Pick<Admin, 'storage.backup.record' | 'storage.backup.clearRecord'>;

export function backupRecordMethods(exchange: RecordExchange): BackupRecordMethods {
  return {
    'storage.backup.record': handlerOf(async ({ time, clusterId }) => {
      const takenAt = Date.parse(time);
      if (isInFuture(takenAt))
        throw new MeshError(
          'invalid_argument',
          `cannot record the backup: its time ${time} is ahead of this node's clock, which shows ${new Date().toISOString()}; synchronize the clocks`,
        );
      const known = newestOf(ofCluster(await readAll(exchange), clusterId));
      const record = withBackup(known, takenAt);
      const unconfirmed = await saveAll(exchange, { clusterId, record });
      return { lastBackupAt: new Date(record.time).toISOString(), unconfirmed };
    }),
    'storage.backup.clearRecord': handlerOf(async () => {
      const record = { generation: nextGeneration(newestOf(await readAll(exchange))), time: null };
      return { unconfirmed: await saveAll(exchange, { clusterId: null, record }) };
    }),
  };
}

/** Reports a MeshError to the caller. Any other exception is a bug, and stays uncaught. */
const handlerOf =
  <Params, Result>(run: (params: Params) => Promise<Result>): Handler<Params, Result> =>
  (params, done, fail) =>
    void run(params).then(done, (error) => (error instanceof MeshError ? fail(error) : Promise.reject(error)));

const isInFuture = (time: number): boolean => time > Date.now() + TOLERANCE_MS;

const newestOf = (replies: readonly Reply[]): BackupRecord | null =>
  replies.map(({ record }) => record).reduce(newerOf, null);

/** The wall clock makes the generation also exceed those that only an absent node knows. */
const nextGeneration = (known: BackupRecord | null): number => Math.max(Date.now(), (known?.generation ?? 0) + 1);

function withBackup(known: BackupRecord | null, time: number): BackupRecord & { readonly time: number } {
  // A time that was recorded while the clocks were ahead would silence the alert until that time, so it is replaced.
  if (known === null || known.time === null || isInFuture(known.time))
    return { generation: nextGeneration(known), time };
  return { generation: known.generation, time: Math.max(known.time, time) };
}

async function readAll(exchange: RecordExchange): Promise<Reply[]> {
  const responses = await exchange.send({ clusterId: null, record: null });
  const replies = [...responses.values()].filter((reply) => reply !== null);
  if (replies.length > 0) return replies;
  throw new MeshError(
    'not_ready',
    'the time of the last backup is kept by nodes with a data directory, but no such node responded; start one',
  );
}

/** Returns the replies of the nodes in the given cluster, and throws if there are none. */
function ofCluster(replies: readonly Reply[], clusterId: string): Reply[] {
  const members = replies.filter((reply) => reply.clusterId === clusterId);
  if (members.length > 0) return members;
  const actualId = replies.find((reply) => reply.clusterId !== null)?.clusterId;
  if (actualId === undefined)
    throw new MeshError(
      'not_ready',
      'cannot record the backup: the nodes have not formed a cluster with durable history; `lumesh storage status` shows the cause',
    );
  throw new MeshError(
    'invalid_argument',
    `cannot record the backup: it was taken from the cluster ${JSON.stringify(clusterId)}, but this is the cluster "${actualId}"`,
  );
}

/** Returns the nodes that have not saved the record, and throws if none has. */
async function saveAll(exchange: RecordExchange, offer: Offer): Promise<string[]> {
  const responses = await exchange.send(offer);
  const unconfirmed = [...responses].flatMap(([node, reply]) => (reply?.isSaved ? [] : node)).sort();
  if (unconfirmed.length < responses.size) return unconfirmed;
  throw new MeshError(
    'not_ready',
    'no node has saved the time of the last backup, so a restart can undo this change; check the logs and the disks of the nodes',
  );
}
