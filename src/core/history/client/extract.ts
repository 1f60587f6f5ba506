/** One question about what is kept of a channel, answered from as many reads as that takes. */
import { bytesOf, type HistoryOutcome, type Message, type RecoveryFailure } from '../../message.js';
import { positionAt, positionIn } from '../position.js';
import { exceedsSize, type ReadReply, type ReadRequest } from '../replication/read-handler.js';
import { type HistoryQuery, MAX_READ } from './query.js';

/** Messages that are answered with unless the question says otherwise. */
const DEFAULT_LIMIT = 100;

export interface ExtractDeps {
  /** Null: no sequencer answered in time. */
  read(request: ReadRequest, done: (answer: ReadReply | null) => void): void;
  messages(answer: ReadReply): Message[];
}

export class PagedRead {
  private readonly found: Message[] = [];
  private bytes = 0;
  private readonly most: number;
  /** What is too much falls off at the front: the newest messages are wanted. */
  private readonly newest: boolean;

  constructor(
    private readonly deps: ExtractDeps,
    /** Everything after the position that was asked for, or where the channel stands. */
    private readonly request: ReadRequest,
    private readonly question: HistoryQuery,
    private readonly maxBytes: number,
    private readonly done: (outcome: HistoryOutcome) => void,
  ) {
    this.most = Math.min(question.limit ?? DEFAULT_LIMIT, MAX_READ, request.size);
    this.newest = question.since === undefined || question.reverse === true;
  }

  start(): void {
    const { request, question, most } = this;
    // So many before the end are all asked for: the first of them are wanted.
    if (request.what === 'newest') this.read(request);
    else if (question.since !== undefined) this.read({ ...request, limit: Math.min(request.limit, this.rest) });
    else this.read({ ...request, what: most === 0 ? 'head' : 'newest', limit: most });
  }

  private read(request: ReadRequest): void {
    this.deps.read(request, (answer) => {
      if (answer === null) return this.done({ ok: false, reason: 'unavailable' });
      const { lineage, top } = answer;
      const isFirstPage = request.what === 'after' && this.found.length === 0;
      const outcome = isFirstPage && exceedsSize(answer, request.size) ? 'too_old' : answer.outcome;
      const position = positionAt(lineage, top);
      const { since } = this.question;
      const own = outcome === 'unknown_epoch' && since?.anyEpoch ? positionIn(answer, since) : null;
      if (own !== null && own.epoch !== request.epoch) return this.read({ ...request, ...own });
      if (outcome !== 'ok')
        return this.done({ ok: true, position, recovered: false, reason: outcome as RecoveryFailure, messages: [] });
      const messages = this.deps.messages(answer);
      this.add(messages);
      const last = messages.at(-1)?.position;
      if (last !== undefined && last.offset < top && (this.newest || !this.isFull))
        return this.read({ ...this.request, what: 'after', ...last, limit: this.rest });
      this.end(position);
    });
  }

  /** Messages that the next read may bring. */
  private get rest(): number {
    return this.newest ? this.request.limit : this.most - this.found.length;
  }

  private get isFull(): boolean {
    return this.found.length >= this.most || this.bytes >= this.maxBytes;
  }

  private add(messages: readonly Message[]): void {
    for (const message of messages) {
      if (!this.newest && this.isFull) return;
      this.found.push(message);
      this.bytes += bytesOf(message);
      while (this.newest && (this.found.length > this.most || (this.found.length > 1 && this.bytes > this.maxBytes)))
        this.bytes -= bytesOf(this.found.shift()!);
    }
  }

  private end(position: ReturnType<typeof positionAt>): void {
    const messages = this.question.reverse ? this.found.reverse() : this.found;
    this.done({ ok: true, position, recovered: true, reason: null, messages });
  }
}
