/** The admin methods that inspect and repair durable history. */
import * as z from 'zod';
import type { StorageStatus } from '../../core/history/durable/model/status.js';
import {
  type AdminMethod,
  count,
  countByNode,
  flag,
  type Infer,
  nextPage,
  number,
  success,
  text,
  texts,
} from './declaration.js';
import { expected, limit, noParams, shortText, textFilter } from './params.js';

const STATES = ['waiting', 'degraded', 'transferring', 'settled'] as const;

const disk = { nodeId: text('The node name.'), diskId: text("The random ID of the node's data directory.") };

/** The core cannot import zod, so it has its own type. The compiler checks that both have the same fields. */
const status = {
  state: z.enum(STATES),
  diskId: disk.diskId,
  clusterId: text('Null until the node has joined a cluster with durable history.').nullable(),
  obstacle: z
    .object({
      reason: text('A short code, such as bootstrap, cold_start or majority.'),
      nodes: texts('The nodes that the reason refers to.'),
      text: text('The cause and the remedy.'),
    })
    .nullable()
    .describe('Why all durable channels are unavailable, or null.'),
  term: count('The version of the list of nodes that store durable messages, or 0 if the node has no list yet.'),
  members: z.array(z.object({ ...disk, zone: text('The zone of the node.') })).describe('The nodes on that list.'),
  missing: z.array(z.object(disk)).describe('Absent nodes that may hold acknowledged messages.'),
  full: texts('Nodes whose disk is nearly full.'),
  warnings: z
    .array(
      z.object({
        reason: text('One of rules_differ, clock_differs, downtime, slow_disk and diverged.'),
        nodes: texts('The nodes that the warning refers to.'),
        text: text('The condition and its effect.'),
      }),
    )
    .describe('Conditions that do not stop durable channels, but need attention.'),
  comparedChannels: count('Channels whose replicas the node has compared since the last membership change.'),
  copiedBytes: count('Bytes of large channels that the node has copied since the last membership change.'),
  wasDamaged: flag('True if the node found a damaged store at startup.'),
  channels: count('Durable channels with a replica on the node.'),
  entries: count('Messages in those replicas.'),
  bytes: count('Memory used by the cache of those replicas.'),
  waitingChannels: count('Channels with a replica on the node that cannot be served.'),
} satisfies Record<keyof StorageStatus, z.ZodType>;

const storage = z.object({
  ...status,
  diskBytes: count('Size of the store on disk.'),
  freeBytes: count('Free space on the disk, or null if it is unknown.').nullable(),
  syncs: count('Disk syncs since the node started.'),
  syncSeconds: number('Total duration of those syncs.'),
});
export type NodeStorage = Infer<typeof storage>;

const report = z.object({
  node: text('The node name.'),
  self: flag('True for the responding node.'),
  state: z
    .enum([...STATES, 'disabled', 'unsupported', 'unknown'])
    .describe(
      '`disabled`: the node has no data directory. `unsupported`: it runs an older release. `unknown`: it did not respond in time.',
    ),
  storage: storage.nullable().describe('Null in those three states.'),
});
export type StorageReport = Infer<typeof report>;

const channelList = z.object({
  channels: z
    .array(
      z.object({
        channel: text('The channel name.'),
        messages: count('Number of stored messages.'),
        bytes: count('Approximate size of those messages on one replica.'),
        oldestSeconds: count(
          'Age of the oldest message, which may be overestimated, or null if there is none.',
        ).nullable(),
        newestSeconds: count('Age of the newest message, or null if there is none.').nullable(),
        replicas: count('Number of responding nodes that store the channel.'),
      }),
    )
    .describe('Sorted by the UTF-8 bytes of the name.'),
  next: nextPage,
  matching: countByNode('Number of stored channels per node, across all pages.'),
});
export type StoredChannelList = Infer<typeof channelList>;

const backup = z.object({
  node: text('The node whose store is copied.'),
  id: text('The ID of the snapshot, for `storage.backup.read`.'),
  bytes: count('Approximate size of the backup.'),
});
export type BackupStart = Infer<typeof backup>;

const backupPart = z.object({
  data: text('The next part of the snapshot, in Base64. It is empty at the end of the snapshot.'),
  continues: flag('True if `data` is incomplete and must be joined with the next part before it is decoded.'),
});
export type BackupPart = Infer<typeof backupPart>;

export const STORAGE_METHODS = {
  storage: {
    summary: 'Show the state of durable history on every node.',
    route: 'GET /v1/storage',
    role: 'read',
    params: noParams,
    result: z.array(report),
  },
  'storage.channels': {
    summary: 'List the durable channels that any node stores, including those without subscribers.',
    route: 'GET /v1/storage/channels',
    role: 'read',
    params: z.object({ after: textFilter('The `next` value of the previous page.'), limit }),
    result: channelList,
  },
  // A backup needs both roles, because it delays erasing and reveals every stored message.
  'storage.backup': {
    summary:
      "Take a snapshot of a node's store for `lumesh storage backup`. It replaces an earlier snapshot of that node.",
    route: 'POST /v1/storage/backup',
    role: 'write',
    params: z.strictObject({ node: textFilter('The node name. The default is the responding node.') }),
    result: backup,
    example: { node: 'node-1' },
    onPrimary: true,
  },
  'storage.backup.read': {
    summary: 'Read the next part of a snapshot.',
    route: 'POST /v1/storage/backup/read',
    role: 'read',
    params: z.object({ node: shortText.describe('The `node` of the snapshot.'), id: shortText.describe('Its `id`.') }),
    result: backupPart,
    example: { node: 'node-1', id: '0b6f1c1e-52b1-4f0c-9d53-7f6f3a1d2c44' },
  },
  'storage.forget': {
    summary: 'Declare the stored data of a missing node permanently lost. Acknowledged messages can be lost.',
    route: 'POST /v1/storage/forget',
    role: 'write',
    params: z.object({ node: shortText.min(1, expected('a node name')).describe('The name of the missing node.') }),
    result: success,
    example: { node: 'node-3' },
    // One worker collects all requests, so that they take effect together.
    onPrimary: true,
  },
} satisfies Record<string, AdminMethod>;
