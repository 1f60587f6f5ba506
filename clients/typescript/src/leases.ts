/** Tracks the leases of running jobs, so that a job learns that its lease has ended even if no node can be reached. */

interface Lease {
  readonly onLost: () => void;
  readonly expiry: ReturnType<typeof setTimeout>;
}

export class Leases {
  /** A lease stays here after its local expiry, because a node may still accept an extension. */
  private readonly held = new Map<string, Lease>();

  list(): string[] {
    return [...this.held.keys()];
  }

  /** `onLost` can be called more than once. */
  hold(lease: string, seconds: number, onLost: () => void): void {
    this.held.set(lease, { onLost, expiry: setTimeout(onLost, Math.max(seconds, 0) * 1000) });
  }

  /** Does nothing if the job finished while the extension was in flight. */
  extend(lease: string, seconds: number): void {
    const onLost = this.drop(lease);
    if (onLost) this.hold(lease, seconds, onLost);
  }

  lose(lease: string): void {
    this.drop(lease)?.();
  }

  /** Stops tracking a lease, and returns its callback. */
  drop(lease: string): (() => void) | undefined {
    const held = this.held.get(lease);
    this.held.delete(lease);
    clearTimeout(held?.expiry);
    return held?.onLost;
  }
}
