/** Prints the progress of a backup, restore, repair or verification. */
import { type ProgressReport, throttled, type VerificationListener } from '../../storage/offline/progress.js';
import type { RepairProgress } from '../../storage/offline/repair/report.js';
import { formatBytes } from '../output/table.js';

const INTERVAL_MS = 2000;

/** Returns a callback that prints a line every few seconds, which suits both a terminal and a log file. */
export function progressPrinter(print: (text: string) => void): (progress: ProgressReport) => void {
  return throttled(INTERVAL_MS, ({ bytes, percent }) => print(`${percent}% (${formatBytes(bytes)} copied)`));
}

export function verificationPrinter(print: (text: string) => void): VerificationListener {
  return throttled(INTERVAL_MS, ({ part, percent }) => print(`${percent}% of the ${part} verified`));
}

export function repairPrinter(print: (text: string) => void): (progress: RepairProgress) => void {
  return throttled(INTERVAL_MS, ({ step, percent }) => print(`${percent}% of the records ${step}`));
}
