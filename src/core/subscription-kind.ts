/** The two kinds of what one can subscribe to, for everything that takes both alike: channels, and patterns of them. */
import { validateChannelName } from './channel-name.js';
import type { SubscribeOutcome } from './message.js';
import { patternName, validatePattern } from './pattern.js';

export interface SubscriptionKind {
  readonly kind: 'channel' | 'pattern';
  /** Why `text` cannot be one, in words for the caller's error; null when it can. */
  problem(text: unknown): string | null;
  /** What the mesh calls it. */
  name(text: string): string;
}

export const CHANNELS: SubscriptionKind = { kind: 'channel', problem: validateChannelName, name: (channel) => channel };
export const PATTERNS: SubscriptionKind = { kind: 'pattern', problem: validatePattern, name: patternName };

/** Why a subscribe failed, in words for whoever asked. */
export const SUBSCRIBE_ERRORS: Readonly<Record<Extract<SubscribeOutcome, { ok: false }>['reason'], string>> = {
  timeout: 'timeout: the mesh did not acknowledge the subscription in time',
  not_ready: 'this node has not joined the mesh yet',
  leaving: 'this node is leaving the mesh',
  limit: 'too many subscriptions on this connection (maxSubscriptions)',
  pattern_limit: 'too many patterns on this connection (maxPatterns)',
  node_limit: 'too many subscriptions on this node, or too many patterns (cluster.maxPatterns)',
  closed: 'connection closed',
};
