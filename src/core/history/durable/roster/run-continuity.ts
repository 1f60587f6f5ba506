/**
 * Tells a gateway whether the run (log/runs.ts) that it knows may have ended. A gateway can outlive a restore of all nodes
 * with disks, which invalidates the positions and idempotency keys that it remembers.
 */

export class RunContinuity {
  private run: string | null = null;
  /** The nodes with disks whose sessions have lasted since the coordinator last reported the run. */
  private connected = new Set<string>();

  /** `mayHaveEnded` is called when the last of those sessions is lost, and when the coordinator reports another run. */
  constructor(private readonly mayHaveEnded: () => void) {}

  /** False if all nodes with disks may have stopped since the coordinator last reported the run. */
  get isConfirmed(): boolean {
    return this.connected.size > 0;
  }

  /** Records the run that the coordinator has reported, and the nodes with disks that have a session with this node. */
  confirm(run: string, connected: readonly string[]): void {
    // The session of a host that has lost power can still seem open.
    if (this.isConfirmed && run !== this.run) this.mayHaveEnded();
    this.run = run;
    this.connected = new Set(connected);
  }

  sessionLost(nodeId: string): void {
    if (this.connected.delete(nodeId) && !this.isConfirmed) this.mayHaveEnded();
  }
}
