/** A publish that waits for its counts: summed from the acknowledgements of the nodes it was sent to (rule 13). */
import type { PublishResult, TraceStep } from '../message.js';

const COMPLETE: readonly string[] = [];

export class PublishTracker {
  private waiting = 1;
  private success = 0;
  private fail = 0;
  private unconfirmed: string[] | null = null;

  /** Opens with one share for the publishing node itself; `settle` or `unconfirm` once per share. */
  constructor(private readonly done: (result: PublishResult) => void) {}

  /** That node was sent to; null: an owner is asked first. */
  expect(_node: string | null): void {
    this.waiting++;
  }

  /** Its share came back with its counts. */
  settle(success: number, fail: number, _node: string | null): void {
    this.success += success;
    this.fail += fail;
    if (--this.waiting === 0) this.finish();
  }

  /** A node's share will not come; `lastCount` is how many subscribers it had when it last said (rule 13: at least 1). */
  unconfirm(nodeId: string, lastCount: number): void {
    this.fail += Math.max(1, lastCount);
    this.unconfirmed ??= [];
    this.unconfirmed.push(nodeId);
    if (--this.waiting === 0) this.finish();
  }

  private finish(): void {
    this.done({ success: this.success, fail: this.fail, unconfirmed: this.unconfirmed ?? COMPLETE });
  }
}

/** A publish whose way is written down, with times: whom it asked, where it was sent, and when each node had delivered it. */
export class TracingPublishTracker extends PublishTracker {
  private readonly began: number;

  constructor(
    done: (result: PublishResult) => void,
    private readonly steps: TraceStep[],
    private readonly now: () => number,
  ) {
    super(done);
    this.began = now();
  }

  override expect(node: string | null): void {
    this.note(node === null ? 'asked' : 'sent', node);
    super.expect(node);
  }

  override settle(success: number, fail: number, node: string | null): void {
    this.note(node === null ? 'answered' : 'delivered', node, success, fail);
    super.settle(success, fail, node);
  }

  override unconfirm(node: string, lastCount: number): void {
    this.note('silent', node);
    super.unconfirm(node, lastCount);
  }

  private note(what: TraceStep['what'], node: string | null, success = 0, fail = 0): void {
    this.steps.push({ ms: this.now() - this.began, what, node, success, fail });
  }
}
