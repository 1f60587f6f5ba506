/** Counts each user's connections on all listeners of a node, for `clients.maxConnectionsPerUser`. */

export class UserConnections {
  private readonly counts = new Map<string, number>();

  /** `limit` returns the current setting. Connections are counted without a limit too, because a reload can add one. */
  constructor(readonly limit: () => number | undefined = () => undefined) {}

  /** Counts another connection. Returns false, without counting it, if the user has reached the limit. */
  add(user: string): boolean {
    const count = this.counts.get(user) ?? 0;
    if (count >= (this.limit() ?? Number.POSITIVE_INFINITY)) return false;
    this.counts.set(user, count + 1);
    return true;
  }

  remove(user: string): void {
    const count = this.counts.get(user) ?? 0;
    if (count > 1) this.counts.set(user, count - 1);
    else this.counts.delete(user);
  }
}
