/** A publish whose way is written down, with times: whom it asked, where it was sent, and when each node had delivered it. */
import type { PublishResult, TraceStep } from '../message.js';
import { PublishTracker } from './publish-tracker.js';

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
