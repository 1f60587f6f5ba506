/** `lumesh storage repair`: writes a new data directory with what a damaged store still holds. */
import { resolve } from 'node:path';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { StorageError } from '../../storage/files/errors.js';
import { repairDirectory } from '../../storage/offline/repair/repair-directory.js';
import type { ChannelReport, Problem, RepairOptions, StoreReport } from '../../storage/offline/repair/report.js';
import { CommandError, EXIT } from '../exit.js';
import { repairPrinter } from './progress.js';

type Print = (text: string) => void;

const MAX_SHOWN_RANGES = 5;

const PROBLEMS: Readonly<Record<Problem, string>> = {
  channel_lost: 'Its metadata is lost, so it starts empty.',
  head_outdated: 'Its metadata may be outdated, so new messages may be missing, and old ones may have been purged.',
  log_differs: 'Its messages do not match its metadata.',
  epochs_lost: 'Its list of epochs is lost or outdated.',
  state_lost: 'Some of its consumers or other stored state may be lost.',
  state_outdated: 'Its consumers or its stream may have an earlier state.',
  map_outdated: 'Changes of the map are lost, so keys may have earlier values, and removed keys may have returned.',
  map_cleared: 'The last snapshot of the map is lost, so the node will clear the map.',
  stream_removed: 'The stream is incomplete, so it was removed. Its remaining data was saved in set-aside/.',
  continued: 'It was written or purged after the damage.',
};

/** `warn` writes to standard error. */
export async function repairStorage(
  source: string,
  target: string,
  options: RepairOptions & { readonly json?: boolean },
  print: Print,
  warn: Print,
): Promise<void> {
  const directory = resolve(target);
  const onProgress = repairPrinter(warn);
  const stores = await repairDirectory(resolve(source), directory, { ...options, onProgress }).catch((error) => {
    throw error instanceof StorageError ? new CommandError(EXIT.refused, escapeControlChars(error.message)) : error;
  });
  if (options.json) return print(JSON.stringify({ directory, stores }, null, 2));
  for (const store of stores) print(`${describe(store).map(escapeControlChars).join('\n')}\n`);
  if (stores.some(({ affected }) => affected.some(({ withheld }) => withheld.length > 0)))
    print('To keep the withheld messages, although they may have been purged or erased, repeat with --keep-doubtful.');
  print(`To use the result, replace the contents of the node's data directory with those of ${directory}.`);
}

function describe(store: StoreReport): string[] {
  const { source, directory, isComplete, findings, affected } = store;
  const rows: [string, number][] = [
    ['Channels', store.channels],
    ['Messages', store.messages],
    ['Dropped records', store.droppedRecords],
    ['Reset channels', store.resetChannels],
    ['Set aside', store.setAsideMessages],
  ];
  return [
    `${source} was repaired into ${directory}${isComplete ? ' without any loss' : ''}`,
    ...rows.map(([name, value]) => `  ${name.padEnd(17)}${value}`),
    ...findings.map((finding) => `  ${finding}`),
    ...affected.flatMap(describeChannel),
  ];
}

function describeChannel({ channel, kept, lost, withheld, isReset, problems }: ChannelReport): string[] {
  const counts = [`kept ${kept}`, ...describeOffsets('lost', lost), ...describeOffsets('withheld', withheld)];
  return [
    `  ${JSON.stringify(channel)}: ${counts.join(', ')}${isReset ? '; its clients get recovered: false' : ''}`,
    ...problems.map((problem) => `    ${PROBLEMS[problem]}`),
  ];
}

function describeOffsets(label: string, ranges: ChannelReport['lost']): string[] {
  if (ranges.length === 0) return [];
  const count = ranges.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  const shown = ranges.slice(0, MAX_SHOWN_RANGES).map(({ from, to }) => (from === to ? from : `${from}-${to}`));
  const more = ranges.length > MAX_SHOWN_RANGES ? ' and more' : '';
  return [`${label} ${count} (${count === 1 ? 'offset' : 'offsets'} ${shown.join(', ')}${more})`];
}
