/**
 * MULTI, EXEC, DISCARD and WATCH. Many libraries (redis-py) wrap pipelines in a transaction. Requests are queued until
 * EXEC, which runs them in order and returns all replies. WATCH has no effect, because there are no keys.
 */
import { forEachBatched } from '../../../runtime/for-each-batched.js';
import { failure, Line, OK, type Reply } from '../resp/encoder.js';
import { BATCH_SIZE } from '../subscriptions.js';
import { type Command, type CommandClient, REPLIED, type Respond, type Transaction } from './types.js';

const QUEUED = new Line('+', 'QUEUED');
/** Approximate memory overhead of one argument, in bytes. */
const ARGUMENT_OVERHEAD = 100;

class Queue implements Transaction {
  private readonly requests: (readonly [Command, Buffer[]])[] = [];
  private bytes = 0;
  private isAborted = false;

  /** `maxBytes` limits the total size of the queued requests. */
  constructor(private readonly maxBytes: number) {}

  add(command: Command, request: Buffer[]): Line {
    for (const word of request) this.bytes += word.length + ARGUMENT_OVERHEAD;
    const problem = this.problemOf(command);
    if (problem === null) {
      this.requests.push([command, request]);
      return QUEUED;
    }
    this.abort();
    return failure(`ERR ${problem}`);
  }

  private problemOf({ name }: Command): string | null {
    // These commands reply with pushes, which cannot be nested in the EXEC reply.
    if (name.endsWith('subscribe')) return `${name} is not allowed inside MULTI`;
    return this.bytes > this.maxBytes ? `the transaction exceeds ${this.maxBytes} bytes (api.maxBodyBytes)` : null;
  }

  abort(): void {
    this.isAborted = true;
    this.requests.length = 0;
  }

  run(client: CommandClient, respond: Respond): void {
    if (this.isAborted) return respond(failure('EXECABORT Transaction discarded because of previous errors.'));
    const replies: Reply[] = [];
    let left = this.requests.length;
    if (left === 0) return respond(replies);
    const runOne = ([i, [command, request]]: readonly [number, readonly [Command, Buffer[]]]): void =>
      command.run(client, request, (reply) => {
        replies[i] = reply === REPLIED ? null : reply;
        if (--left === 0) respond(replies);
      });
    forEachBatched(this.requests.entries(), runOne, undefined, BATCH_SIZE);
  }
}

/** Builds a command that ends the current transaction and passes it to `then`. */
function ended(
  name: string,
  then: (transaction: Transaction, client: CommandClient, respond: Respond) => void,
): Command {
  const run: Command['run'] = (client, _request, respond) => {
    const { transaction } = client;
    if (transaction === null) return respond(failure(`ERR ${name.toUpperCase()} without MULTI`));
    client.transaction = null;
    then(transaction, client, respond);
  };
  return { name, arity: 1, role: null, runsInsideMulti: true, run };
}

function begin(client: CommandClient, _request: Buffer[], respond: Respond): void {
  if (client.transaction !== null) return respond(failure('ERR MULTI calls can not be nested'));
  client.transaction = new Queue(client.context.limits.maxRequest);
  respond(OK);
}

function watch(client: CommandClient, _request: Buffer[], respond: Respond): void {
  respond(client.transaction === null ? OK : failure('ERR WATCH inside MULTI is not allowed'));
}

export const TRANSACTION: readonly Command[] = [
  { name: 'multi', arity: 1, role: null, runsInsideMulti: true, run: begin },
  ended('exec', (transaction, client, respond) => transaction.run(client, respond)),
  ended('discard', (_transaction, _client, respond) => respond(OK)),
  { name: 'watch', arity: -2, role: null, runsInsideMulti: true, run: watch },
  { name: 'unwatch', arity: 1, role: null, run: (_client, _request, respond) => respond(OK) },
];
