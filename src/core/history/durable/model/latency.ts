/** Compares the time that one node adds to a durable write with the time that the other nodes add. */

export interface Latency {
  readonly syncMs: number;
  /** The round-trip time that the node is responsible for. A slow link and a starved CPU both raise it. */
  readonly responseMs: number;
}

/** Describes a node that is much slower than the others. */
export interface Lag extends Latency {
  /** The total for a typical other node. */
  readonly usualMs: number;
  /** The node at the other end, if only one link is slow. */
  readonly linkTo: string | null;
  /** True if reads from the disk have blocked the node for much of the delay. */
  readonly waitsForReads?: boolean;
}

/** A difference is large only if it also has this ratio. */
const SLOW_RATIO = 4;

export const totalOf = ({ syncMs, responseMs }: Latency): number => syncMs + responseMs;

export const isDiskLag = ({ syncMs, responseMs }: Lag): boolean => syncMs > responseMs;

export function isMuchSlower(ms: number, usualMs: number, marginMs: number): boolean {
  return ms >= usualMs + marginMs && ms >= SLOW_RATIO * usualMs;
}

/** Returns the lower median, or 0 without values. */
export function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[(values.length - 1) >> 1] ?? 0;
}

/** Returns 0 for fewer than two values. */
export function secondHighest(values: readonly number[]): number {
  return [...values].sort((a, b) => b - a)[1] ?? 0;
}

/**
 * Returns how many nodes may be left out for being slow. They must be a minority. They must also be fewer than the replicas
 * of a channel, because one busy channel slows all its replicas, and moving it would only slow other nodes.
 */
export function maxSlowNodes(nodes: number, replicas: number): number {
  return Math.min(replicas - 1, (nodes - 1) >> 1);
}

export function describeLag(nodeId: string, lag: Lag): string {
  const [syncMs, responseMs, usualMs] = [lag.syncMs, lag.responseMs, lag.usualMs].map(Math.ceil);
  const usual = `while other nodes need ${usualMs} ms for a write`;
  if (lag.waitsForReads)
    return `${nodeId} takes ${syncMs + responseMs} ms to sync and respond, ${usual}; it waits for reads from its disk, so give it more memory for the page cache or a faster disk`;
  if (isDiskLag(lag)) return `${nodeId} takes ${syncMs} ms to sync, ${usual}; check its disk and CPU`;
  if (lag.linkTo === null) return `${nodeId} takes ${responseMs} ms to respond, ${usual}; check its CPU and network`;
  return `${nodeId} takes ${responseMs} ms to respond to ${lag.linkTo}, ${usual}; check the link between the two`;
}
