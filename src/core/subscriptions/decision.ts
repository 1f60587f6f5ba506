/** Decides what a subscribe request does to the subscriber's existing subscription. */
import { allows, type ChannelKind, type ChannelOperation, notDurable } from '../channels/channel-kind.js';
import type { SubscribeFailure, SubscribeOptions } from '../message/message.js';
import type { Start, SubscriptionRecord } from '../message/subscription-record.js';
import type { Phase } from './phase.js';

export interface Plan {
  /** `resume` continues a replay that has stopped after its first page (`RecoveryResult.partial`). */
  readonly action: 'create' | 'keep' | 'replace' | 'resume';
  readonly start: Start;
}

const OPERATIONS: Readonly<Record<Start, ChannelOperation>> = {
  now: 'subscribe',
  position: 'subscribe',
  consumer: 'consume',
  map: 'map',
};

export const allowsStart = (kind: ChannelKind, start: Start): boolean => allows(kind, OPERATIONS[start]);

function startOf(kind: ChannelKind, { consumer, map, since }: SubscribeOptions): Start {
  if (consumer) return 'consumer';
  if (map) return 'map';
  return since !== undefined && allows(kind, 'history') ? 'position' : 'now';
}

/** Returns the failure if this kind of channel does not allow the request, and null otherwise. */
export function kindRefusal(channel: string, kind: ChannelKind, options: SubscribeOptions): SubscribeFailure | null {
  if (options.map && !allows(kind, 'map')) return { ok: false, reason: 'not_a_map' };
  if (allowsStart(kind, startOf(kind, options))) return null;
  if (kind === 'map') return { ok: false, reason: 'is_map' };
  return { ok: false, reason: 'consumer_refused', problem: notDurable(channel) };
}

export function decide(
  channel: string,
  kind: ChannelKind,
  existing: SubscriptionRecord & { readonly phase: Phase },
  options: SubscribeOptions,
): Plan | SubscribeFailure {
  const refusal = kindRefusal(channel, kind, options);
  if (refusal !== null) return refusal;
  const start = startOf(kind, options);
  if (existing.phase === 'opening') return { action: 'create', start };
  if (start === 'consumer' || start === 'map') return { action: 'replace', start };
  if (start === 'position' && existing.phase === 'replaying') return { action: 'resume', start: existing.start };
  // A replay would repeat delivered messages, which is useful only if the subscriber wants them in another format.
  const hasNewFormat = options.format !== undefined && options.format !== existing.format;
  const wantsReplay = hasNewFormat || options.rewinds;
  if (start === 'position' && wantsReplay && existing.start !== 'consumer') return { action: 'replace', start };
  return { action: 'keep', start: existing.start };
}
