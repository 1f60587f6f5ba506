/**
 * Divides the V8 heap among the node-wide budgets. The process aborts if the heap is full, so the shares must add up to at
 * most 1. docs/reference/limits.md describes each budget.
 */
import type { Tuning } from './mesh-options.js';

export const HEAP_SHARES = {
  subscriptions: 1 / 4,
  requests: 1 / 8,
  historyNames: 1 / 8,
  idempotency: 1 / 12,
  filters: 1 / 16,
  maps: 1 / 16,
  mapIndexes: 1 / 16,
  webhooks: 1 / 24,
  loginQueue: 1 / 32,
  requestQueue: 1 / 32,
  recentChannels: 1 / 32,
  vacantChannels: 1 / 32,
  scriptQueue: 1 / 32,
  durableCache: 1 / 40,
  mapWriters: 1 / 256,
} as const;

/** Returns the size of a budget. The core knows the size of the heap only through the budget for subscriptions. */
export const budgetBytes = (name: keyof typeof HEAP_SHARES, limits: Pick<Tuning, 'subscriptionBytes'>): number =>
  (limits.subscriptionBytes / HEAP_SHARES.subscriptions) * HEAP_SHARES[name];
