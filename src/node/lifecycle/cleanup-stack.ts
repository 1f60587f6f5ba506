/** Collects cleanup steps that run after a failed start or at shutdown. */
export class CleanupStack {
  private readonly steps: (() => unknown)[] = [];

  /** Registers a cleanup step. Call it immediately after creating the resource. */
  add(step: () => unknown): void {
    this.steps.push(step);
  }

  /** Runs the steps sequentially in reverse order. All steps run even if some fail, and the last error is thrown. */
  async run(): Promise<void> {
    const step = this.steps.pop();
    if (step === undefined) return;
    try {
      await step();
    } finally {
      await this.run();
    }
  }
}
