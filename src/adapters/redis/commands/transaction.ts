/**
 * MULTI, EXEC, DISCARD and WATCH. Many libraries (redis-py) wrap pipelines in a transaction. Requests are queued until
 * EXEC, which runs them in order and returns all replies. WATCH has no effect, because there are no keys.
 */
import { forEachBatched } from '../../../runtime/for-each-batched.js';
import { failure, Line, OK, type Reply } from '../resp/encoder.js';
import { AT_ONCE } from '../subscriptions.js';
import { type Answer, type Command, type CommandClient, SAID, type Transaction } from './types.js';

const QUEUED = new Line('+', 'QUEUED');
/** Approximate memory overhead of one argument, in bytes. */
const WORD = 100;

class Queue implements Transaction {
  private readonly requests: (readonly [Command, Buffer[]])[] = [];
  private bytes = 0;
  private isSpoilt = false;

  /** `maxBytes` limits the total size of the queued requests. */
  constructor(private readonly maxBytes: number) {}

  add(command: Command, request: Buffer[]): Line {
    for (const word of request) this.bytes += word.length + WORD;
    const problem = this.problemOf(command);
    if (problem === null) {
      this.requests.push([command, request]);
      return QUEUED;
    }
    this.spoil();
    return failure(`ERR ${problem}`);
  }

  private problemOf({ name }: Command): string | null {
    // These commands reply with pushes, which cannot be nested in the EXEC reply.
    if (name.endsWith('subscribe')) return `${name} is not allowed inside MULTI`;
    return this.bytes > this.maxBytes ? `the transaction exceeds ${this.maxBytes} bytes (api.maxBodyBytes)` : null;
  }

  spoil(): void {
    this.isSpoilt = true;
    this.requests.length = 0;
  }

  run(client: CommandClient, answer: Answer): void {
    if (this.isSpoilt) return answer(failure('EXECABORT Transaction discarded because of previous errors.'));
    const replies: Reply[] = [];
    let left = this.requests.length;
    if (left === 0) return answer(replies);
    const runOne = ([i, [command, request]]: readonly [number, readonly [Command, Buffer[]]]): void =>
      command.run(client, request, (reply) => {
        replies[i] = reply === SAID ? null : reply;
        if (--left === 0) answer(replies);
      });
    forEachBatched(this.requests.entries(), runOne, undefined, AT_ONCE);
  }
}

/** Builds a command that ends the current transaction and passes it to `then`. */
function ended(name: string, then: (transaction: Transaction, client: CommandClient, answer: Answer) => void): Command {
  const run: Command['run'] = (client, _request, answer) => {
    const { transaction } = client;
    if (transaction === null) return answer(failure(`ERR ${name.toUpperCase()} without MULTI`));
    client.transaction = null;
    then(transaction, client, answer);
  };
  return { name, arity: 1, role: null, isForTransactions: true, run };
}

function begin(client: CommandClient, _request: Buffer[], answer: Answer): void {
  if (client.transaction !== null) return answer(failure('ERR MULTI calls can not be nested'));
  client.transaction = new Queue(client.shell.bounds.maxRequest);
  answer(OK);
}

function watch(client: CommandClient, _request: Buffer[], answer: Answer): void {
  answer(client.transaction === null ? OK : failure('ERR WATCH inside MULTI is not allowed'));
}

export const TRANSACTION: readonly Command[] = [
  { name: 'multi', arity: 1, role: null, isForTransactions: true, run: begin },
  ended('exec', (transaction, client, answer) => transaction.run(client, answer)),
  ended('discard', (_transaction, _client, answer) => answer(OK)),
  { name: 'watch', arity: -2, role: null, isForTransactions: true, run: watch },
  { name: 'unwatch', arity: 1, role: null, run: (_client, _request, answer) => answer(OK) },
];
