/** The methods that tell the cluster when it was last backed up. */
import * as z from 'zod';
import { EXAMPLE_TIME, method, texts, time } from './declaration.js';
import { expected, noParams, shortText } from './params.js';

const UTC_TIME = expected(`a UTC time such as ${EXAMPLE_TIME}`);

const utcTime = z
  .string(UTC_TIME)
  .regex(/^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?Z$/, UTC_TIME)
  .refine((value) => z.iso.datetime().safeParse(value).success, UTC_TIME);

const unconfirmed = texts(
  'Nodes with data directories that did not respond in time or could not save the change. They get it from the others when they can.',
);

const changing = { roles: ['write', 'backup'], allowsScripts: false, kind: 'idempotent', effect: 'change' } as const;
const NOT_SAVED = 'No node with a data directory has saved the change.';

export const BACKUP_RECORD_METHODS = {
  'storage.backup.record': method({
    ...changing,
    summary: 'Records the time of a complete backup, which the alert `LumeshBackupOld` monitors.',
    details:
      'The call changes nothing if a newer backup is recorded. See [Monitor backups](../monitoring.md#monitor-backups).',
    audit: { target: ['time'] },
    params: z.strictObject({
      time: utcTime.describe('The time at which the backup was taken, in UTC.'),
      clusterId: shortText
        .min(1, expected('a cluster ID'))
        .describe('The cluster that was backed up, as in the manifest of the backup or in `storage.status`.'),
    }),
    result: z.object({ lastBackupAt: time('The time of the newest recorded backup.'), unconfirmed }),
    errors: {
      invalid_argument: "The backup is of another cluster, or its time is over a minute ahead of the node's clock.",
      not_ready: NOT_SAVED,
    },
    example: {
      params: { time: EXAMPLE_TIME, clusterId: '3f9c0a7e5b1d4c62' },
      result: { lastBackupAt: EXAMPLE_TIME, unconfirmed: [] },
    },
  }),
  'storage.backup.clearRecord': method({
    ...changing,
    summary: 'Removes the recorded time of the last backup, for a cluster that is no longer backed up.',
    audit: { target: [] },
    params: noParams,
    result: z.object({ unconfirmed }),
    errors: { not_ready: NOT_SAVED },
    example: { params: {}, result: { unconfirmed: [] } },
  }),
};
