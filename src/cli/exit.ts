/** The CLI's exit codes (docs/reference/cli.md) and the error that carries them. */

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
