/** The interface through which the core reports the traffic of each channel. node/monitoring/usage implements it. */
import type { PublishResult } from '../message/outcome.js';

export interface UsageCounter {
  readonly isEnabled: boolean;
  /** Called only on the node where the publish entered the cluster. */
  published(channel: string, bytes: number): void;
  /** Called on each node that delivers a message to its own subscribers. */
  delivered(channel: string, subscribers: number): void;
}

type Done = ((result: PublishResult) => void) | null;

/**
 * Wraps the callback of a publish to a channel with history. Only the leader detects a duplicate or refuses the write, so
 * the publish is counted when its result arrives. An unknown outcome is counted, because the message may have been stored.
 */
export function countingResult(usage: UsageCounter | undefined, channel: string, bytes: number, done: Done): Done {
  if (!usage?.isEnabled) return done;
  return (result) => {
    if (result.kind === 'accepted' || result.kind === 'unknown') usage.published(channel, bytes);
    done?.(result);
  };
}
