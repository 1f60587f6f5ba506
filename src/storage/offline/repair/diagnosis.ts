/** Judges the damage that concerns a whole store: whether a repair may go ahead, and what it reports. */
import { StorageError } from '../../files/errors.js';
import { channelOf, headKey, isKind, LAST_KEY, rangeOf, totalsKey } from '../../records/keys.js';
import type { Audit } from './audit.js';
import type { Inventory } from './inventory.js';
import type { DatabaseFiles } from './leveldb/database-files.js';
import { hasReplicas } from './node-identity.js';
import type { ChannelReport, RepairOptions } from './report.js';

export interface Evidence {
  readonly files: DatabaseFiles;
  readonly inventory: Inventory;
  readonly audit: Audit;
  /** Null if the marker is missing or damaged. */
  readonly marker: number | null;
}

const MAX_NAME_RANGES = 20;

/** Discards totals that are older than the store, which is the case if the newest ones were in a damaged table. */
export function discardOutdatedTotals(inventory: Inventory, marker: number | null): void {
  const batch = inventory.totals?.batch ?? 0;
  if ((marker === null || batch < marker) && inventory.hasLossIn(totalsKey(batch + 1), LAST_KEY))
    inventory.totals = null;
}

/** Returns why writes to unknown channels may be missing, or null if the damage is confined to known records. */
export function unknownLoss({ files, inventory: { totals }, audit, marker }: Evidence): string | null {
  const { logDamage } = files;
  if (totals !== null && marker !== null && totals.batch < marker)
    return `the newest writes are missing (the store ends with batch ${totals.batch}, but batch ${marker} was synced)`;
  if (logDamage !== 'none' && (totals === null || marker === null)) return 'the newest writes may be missing';
  if (audit.isExact) return null;
  if (logDamage === 'middle') return 'a write-ahead log has lost writes';
  if (!files.areTablesKnown) return 'the manifest is unreadable and the remaining files are incomplete';
  return audit.excess > 0 && audit.purgedChannel === null
    ? 'the channels have more messages than the store has counted'
    : null;
}

/** Throws a StorageError if the result would be useless, or needs the operator's consent. */
export function checkRepairable(evidence: Evidence, options: RepairOptions): void {
  const { inventory, audit } = evidence;
  const loss = unknownLoss(evidence);
  if (audit.heads === 0 && !audit.isExact)
    throw new StorageError('no channel in it is readable in storage formats 2 to 4; restore a backup');
  if (hasReplicas(inventory.node) && (loss !== null || !audit.isExact) && !options.replicasLost)
    throw new StorageError(
      'it has lost records, and other nodes or worker processes have replicas of it; start the node, which then copies the data from them, or add --replicas-lost if their stores are damaged or lost too',
    );
  if (loss !== null && !options.keepDoubtful)
    throw new StorageError(
      `${loss}, so any message may have been purged or erased; add --keep-doubtful to keep all readable messages, and then repeat recent purges and erasures`,
    );
}

export function findingsOf(evidence: Evidence, options: RepairOptions): string[] {
  const { files, inventory, audit } = evidence;
  const { totals, node, ownerlessEntries } = inventory;
  const loss = unknownLoss(evidence);
  const findings = [...files.findings];
  if (loss !== null) findings.push(`Every channel was reset, because ${loss}. Repeat recent purges and erasures.`);
  if (audit.isExact) return findings;
  findings.push(
    totals === null
      ? 'The checksum of the store is lost, so the repair could only compare each channel with its own metadata.'
      : 'The result does not match the checksum of the store, so some record is lost or outdated. Consumers may receive acknowledged messages again; repeat recent purges and erasures.',
  );
  if (audit.hasOverwrittenChunks && loss === null)
    findings.push('Every channel was reset, because the node has overwritten messages of an unknown channel.');
  if (audit.deficit > 0)
    findings.push(`Messages that were overwritten or lost without a trace: at least ${audit.deficit}.`);
  if (node === null) findings.push('The identity of the node is lost, so the result works only as a single node.');
  if (totals !== null && audit.heads < totals.channels)
    findings.push(`Channels that are lost completely: ${totals.channels - audit.heads}.`);
  if (totals === null || audit.heads < totals.channels) findings.push(...lostNameRanges(inventory));
  if (ownerlessEntries > 0)
    findings.push(
      `Messages that belong to no known channel and may have been deleted: ${ownerlessEntries}. ${options.keepDoubtful ? 'They were saved' : 'Add --keep-doubtful to save them'} in set-aside/.`,
    );
  return findings;
}

function lostNameRanges({ losses }: Inventory): string[] {
  const { gt, lt } = rangeOf('head');
  const bound = (key: Buffer, otherwise: string): string =>
    isKind(key, 'head') ? JSON.stringify(channelOf(key)) : otherwise;
  return losses
    .filter(({ from, to }) => !from.equals(to) && from.compare(lt!) < 0 && to.compare(gt!) > 0)
    .slice(0, MAX_NAME_RANGES)
    .map(
      ({ from, to }) =>
        `Channels between ${bound(from, 'the first name')} and ${bound(to, 'the last name')} may be missing.`,
    );
}

/** Returns the channels without a head whose names appear in other records. */
export async function lostChannels({ inventory, audit }: Evidence): Promise<ChannelReport[]> {
  const { catalog, totals, losses } = inventory;
  if (audit.isExact || audit.heads >= (totals?.channels ?? Number.POSITIVE_INFINITY)) return [];
  const names = new Set<string>();
  const note = (key: Buffer): void => {
    if (catalog.get(headKey(channelOf(key))) === undefined) names.add(channelOf(key));
  };
  for (const { from, to } of losses) if (from.equals(to) && isKind(from, 'head')) note(from);
  for (const kind of ['attachments', 'attachmentNames', 'epochs', 'trimmed'] as const)
    for await (const [key] of catalog.records(rangeOf(kind))) note(key);
  const problems = ['channel_lost'] as const;
  return [...names].map((channel) => ({ channel, kept: 0, lost: [], withheld: [], isReset: true, problems }));
}
