/**
 * Maps the configuration to the core's options. Both define defaults, and test/config/hot-reload.test.ts checks that
 * they agree.
 */
import type { Config } from '../config/schema.js';
import type { MeshOptions } from '../core/mesh-options.js';
import { type MemoryLimits, subscriptionBytes } from './memory-limits.js';

export function meshSettings(
  config: Config,
  { historyBytes }: Pick<MemoryLimits, 'historyBytes'>,
): Omit<MeshOptions, 'node'> {
  const { profile, ring, queueBytes, queueFrames, maxPatterns, beginAlone } = config.cluster;
  return {
    history: config.history.map(({ ttlSeconds, ...rule }) => ({ ...rule, ttlMs: ttlSeconds * 1000 })),
    tuning: {
      profile,
      ...ring,
      queueBytes,
      queueFrames,
      maxPatterns,
      beginAlone,
      historyBytes,
      subscriptionBytes: subscriptionBytes(),
      historyMetaTtlMs: config.historyMetaTtlSeconds * 1000,
      presenceGraceMs: config.presence.graceSeconds * 1000,
      presenceChangesUpTo: config.presence.changesUpTo,
      presenceListed: config.presence.listed,
      idempotencyWindowMs: config.idempotency.windowSeconds * 1000,
      idempotencyBytes: config.idempotency.maxBytes,
    },
  };
}
