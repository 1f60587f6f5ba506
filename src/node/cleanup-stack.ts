/** What has to be taken down again, in the order in which it was made: after a start that failed, and at the end of a node's life. */
export class CleanupStack {
  private readonly steps: (() => unknown)[] = [];

  /** Whoever makes something that must be ended says here how, at once. */
  add(step: () => unknown): void {
    this.steps.push(step);
  }

  /** Ends what was made last first, one after the other. A step that fails keeps none of the others from being done; the last failure is thrown. */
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
