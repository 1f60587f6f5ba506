/** Asks the operator to confirm a command that deletes data. */
import { createInterface } from 'node:readline';
import { CommandError, EXIT } from './exit.js';

/** Throws a CommandError unless the operator types `expected`, which `what` describes. */
export async function confirm(what: string, expected: string): Promise<void> {
  if (!process.stdin.isTTY)
    throw new CommandError(EXIT.usage, 'nothing was changed: confirm with --yes, or run this command in a terminal');
  const lines = createInterface({ input: process.stdin, output: process.stderr, prompt: `Type ${what} to continue: ` });
  lines.prompt();
  const { value = '' } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  if (value.trim() !== expected) throw new CommandError(EXIT.refused, 'nothing was changed: the name did not match');
}
