/**
 * Lifeguard's local health multiplier (Dadgar, Phillips and Currey, 2017, section IV-A). A node that appears to be slow
 * itself, because of missed acks, missed nacks or event-loop delay, probes less often and waits longer before it
 * suspects other members.
 */

/** The maximum score. Probe intervals and timeouts are multiplied by the score plus 1. */
const MAX_SCORE = 8;

export class LocalHealth {
  private score = 0;

  /** `lateMs` is the event-loop delay at which this node's timeouts become unreliable. */
  constructor(private readonly lateMs: number) {}

  /** The multiplier for probe intervals and timeouts, which is 1 for a healthy node. */
  get multiplier(): number {
    return this.score + 1;
  }

  /** Records a successful probe. */
  probeSucceeded(): void {
    this.add(-1);
  }

  /**
   * Records a failed probe. Each missed nack from an indirect prober suggests that this node is at fault and raises the
   * score. If there were no indirect probers, the score rises by 1.
   */
  probeFailed(expectedNacks: number, nacks: number): void {
    this.add(expectedNacks === 0 ? 1 : Math.max(0, expectedNacks - nacks));
  }

  /** Records that this node had to refute a suspicion about itself. */
  refuted(): void {
    this.add(1);
  }

  /** Records the longest event-loop delay since the last report. */
  loopDelay(ms: number): void {
    if (ms >= this.lateMs) this.add(ms >= 2 * this.lateMs ? 2 : 1);
  }

  private add(by: number): void {
    this.score = Math.min(MAX_SCORE, Math.max(0, this.score + by));
  }
}
