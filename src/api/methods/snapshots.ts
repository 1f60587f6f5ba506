/** The methods through which `lumesh storage backup` copies the files of stores. */
import * as z from 'zod';
import { count, flag, method, noResult, text, texts } from './declaration.js';
import { shortText } from './params.js';

const EXAMPLE_ID = '5d1c9a7e-3f20-4b8a-a6c4-2e9b7d0f8a13';

const node = shortText.describe('The name of a node with a data directory.');
const session = { node, id: shortText.describe('The `id` that `storage.snapshot.prepare` has returned.') };

const term = count('The term that is settled on the disk of the node, or 0 if none is.');

const common = {
  roles: ['write', 'backup'],
  allowsScripts: false,
  kind: 'write',
  effect: 'change',
  errors: {
    invalid_argument: 'The node has no data directory, or the snapshot has been released or has failed.',
    not_ready: 'The node is not a member, or did not respond.',
  },
} as const;

/** The parameters of the HTTP route that returns the bytes of a file, which JSON would have to encode. */
export const SNAPSHOT_READ = {
  name: 'storage.snapshot.read',
  audit: { target: ['node', 'id'], readsPart: true },
  path: '/v2/storage.snapshot.read',
  roles: ['read', 'backup'],
  params: z.strictObject({ ...session, path: z.string().max(4096), offset: z.coerce.number().int().nonnegative() }),
} as const;

export type SnapshotRead = z.output<typeof SNAPSHOT_READ.params>;

export const SNAPSHOT_METHODS = {
  'storage.snapshot.prepare': method({
    ...common,
    summary: "Prepares a snapshot of a node's files.",
    details:
      'This method and the next two are the steps of [`lumesh storage backup`](../backups.md), and other programs should run that command instead. A node has one such snapshot at a time, and releases it when another one is prepared, or after 60 seconds without a call.',
    audit: { target: ['node', 'id'], result: ['id'] },
    params: z.strictObject({
      node,
      id: shortText.optional().describe('Continues the preparation with this ID, instead of beginning a new one.'),
      database: flag('Includes the store. Otherwise the snapshot has only `set-aside/`.').optional(),
    }),
    result: z.object({
      id: text('The ID of the snapshot.'),
      ready: flag('False while the node erases purged messages from its files. Repeat the call with `id`.'),
      term,
      holdsEveryChannel: flag('True if every node that stores replicas in that term has every channel.'),
      clusterName: text('The value of `cluster.name`.'),
      workers: texts("All worker processes of the node's machine. Empty without `--workers`."),
    }),
    example: {
      params: { node: 'node-1' },
      result: { id: EXAMPLE_ID, ready: true, term: 4, holdsEveryChannel: true, clusterName: 'lumesh', workers: [] },
    },
  }),
  'storage.snapshot.take': method({
    ...common,
    summary: 'Takes a prepared snapshot, and lists its files.',
    details:
      'The files can then be read over HTTP, with the role `read` or `backup`. [Backup internals](../internals/backups.md#the-transport) describes that route.',
    audit: { target: ['node', 'id'] },
    params: z.strictObject(session),
    result: z.object({
      term,
      format: count('The storage format.'),
      batch: count('The number of a write that the snapshot contains.'),
      bytes: count('Approximate size of the store, or 0 if it is not included.'),
      files: z
        .array(z.object({ path: text('The path within the data directory.'), bytes: count('The size of the file.') }))
        .describe("All files except LevelDB's tables, which its manifest lists."),
    }),
    example: {
      params: { node: 'node-1', id: EXAMPLE_ID },
      result: { term: 4, format: 2, batch: 812, bytes: 0, files: [] },
    },
  }),
  'storage.snapshot.release': method({
    ...common,
    summary: 'Releases a snapshot, so that the node can delete replaced files and erase messages again.',
    audit: { target: ['node', 'id'] },
    params: z.strictObject(session),
    result: noResult,
    example: { params: { node: 'node-1', id: EXAMPLE_ID }, result: {} },
  }),
};
