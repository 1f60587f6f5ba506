/** Writes the output of a command, and ends the process if that fails. */
import { fstatSync, writeFileSync } from 'node:fs';
import { EXIT } from '../exit.js';

let isFile = false;

/** Handles write errors on standard output and standard error. Call it once per process. */
export function handleOutputErrors(): void {
  isFile = fstatSync(1).isFile();
  process.stdout.on('error', onStdoutError);
  process.stderr.on('error', () => undefined);
}

/** Writes to standard output, and calls `done` when the write has succeeded. */
export function writeStdout(text: string, done?: () => void): void {
  if (!isFile) return void process.stdout.write(text, (error) => error || done?.());
  // If only a part of the text fits on the disk, `process.stdout` drops the rest without an error.
  try {
    writeFileSync(1, text);
  } catch (error) {
    onStdoutError(error as NodeJS.ErrnoException);
  }
  done?.();
}

/**
 * Exits quietly if the reader closed the pipe, as in `lumesh config print | head`. Other write errors, such as a full
 * disk, are failures.
 */
function onStdoutError(error: NodeJS.ErrnoException): never {
  if (error.code === 'EPIPE') process.exit(EXIT.done);
  process.stderr.write(`lumesh: cannot write to standard output: ${error.message}\n`);
  process.exit(EXIT.refused);
}
