/** The CLI's exit codes (docs/reference/cli.md) and the error that carries them. */
import { BusyError } from '../errors.js';

export const EXIT = {
  done: 0,
  /** The request was rejected or failed. The reason is on standard error. */
  refused: 1,
  /** Invalid usage or configuration. Nothing was started. */
  usage: 2,
  /** The node could not be reached. */
  unreachable: 3,
  /** Another running process has taken this node's ID. */
  replaced: 4,
  /** A write to the data directory failed or stalled. */
  storage: 5,
  /** A port or address is unavailable, so a later start may succeed. Nothing was started. */
  busy: 6,
  /** A pattern of an export matched no data. */
  noMatch: 7,
  /** An internal error (EX_SOFTWARE in BSD's sysexits.h). */
  bug: 70,
} as const;

/** Ends a command with an exit code and a message for standard error. */
export class CommandError extends Error {
  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message);
    this.name = 'CommandError';
  }
}

/** Returns the error for a node that could not start. A service manager must retry a busy port, but not a wrong setting. */
export function startFailure(error: Error): CommandError {
  const isBusy = error instanceof BusyError || error.cause instanceof BusyError;
  return new CommandError(isBusy ? EXIT.busy : EXIT.usage, error.message);
}
