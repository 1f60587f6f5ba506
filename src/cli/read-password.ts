/** Reads a password from standard input, which keeps it out of the process list and the shell history. */
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { CommandError, EXIT } from './exit.js';

/** Returns the first non-empty line. On a terminal, prompts for it without echoing. */
export async function readSecret(): Promise<string> {
  const atTerminal = process.stdin.isTTY === true;
  const discard = new Writable({ write: (_chunk, _encoding, done) => done() });
  // On a terminal, readline disables echo and writes the input to `output` instead, which discards it.
  const lines = createInterface({ input: process.stdin, output: discard, terminal: atTerminal });
  if (atTerminal) process.stderr.write('Password: ');
  try {
    for await (const line of lines) if (line !== '') return line;
  } finally {
    lines.close();
    if (atTerminal) process.stderr.write('\n');
  }
  throw new CommandError(EXIT.usage, 'no password was given: expected a line on standard input');
}
