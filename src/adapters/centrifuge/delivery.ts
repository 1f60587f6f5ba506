/** Decides what one subscription receives: its tags filter, delta encoding, recovery mode, and join and leave events. */

import type { Message, RecoveryResult, Since, SubscribeOutcome } from '../../core/message/message.js';
import type { ChannelView } from '../../core/message/subscription-record.js';
import { heapBytesOf } from '../../flow-control/heap-budget.js';
import { type ChannelOptions, mayAskForRecovery } from './channel-options.js';
import { badRequest, type ErrorCode, notAvailable } from './codes.js';
import type { Mesh } from './deps.js';
import { mapRequestError, mapResult } from './maps.js';
import { overrideProblem } from './override.js';
import type { SubscribeParams } from './subscription.js';
import { compileTagsFilter, type TagsFilter } from './tags-filter.js';
import type { ProtocolCodec } from './wire/codec.js';
import { DeltaEncoder } from './wire/delta.js';
import { type Fields, MAP_TYPE } from './wire/frames.js';
import { recoveryFields } from './wire/publication.js';

/** Cache recovery searches this many publications for the newest one that passes the tags filter, as Centrifugo does by default. */
const CACHE_SEARCH_LIMIT = 300;
/** A compiled filter takes up to this many times the memory of its decoded expression. */
const FILTER_OVERHEAD = 2;

export interface Delivery {
  /** The position from which to replay history. */
  readonly since: Since | undefined;
  readonly isMap: boolean;
  readonly joinLeave: boolean;
  /** The client receives its position and must resubscribe after an unrecoverable gap. */
  readonly isPositioned: boolean;
  /** Null if the subscription receives the same frames as all others in its format. */
  readonly view: ChannelView | null;
  readonly filter: TagsFilter | null;
  /** The approximate memory of the tags filter. */
  readonly filterBytes: number;
  /** Returns the fields of the subscribe result that describe the position and the recovered publications. */
  result(outcome: Extract<SubscribeOutcome, { ok: true }>): Fields;
}

interface Subscriber {
  readonly user: string;
  readonly hasConsumer: boolean;
  readonly isLatestOnly: boolean;
}

/** Returns an error if the request or the grant asks for something that cannot be honored. */
export function planDelivery(
  mesh: Pick<Mesh, 'rules'>,
  options: ChannelOptions,
  format: ProtocolCodec,
  channel: string,
  { grant: { override }, since: requested, presence, request }: SubscribeParams,
  { user, hasConsumer, isLatestOnly }: Subscriber,
): Delivery | ErrorCode {
  const problem = overrideProblem(mesh.rules, channel, override);
  if (problem !== null) return notAvailable(problem);
  const filter = request?.tf ? compileTagsFilter(request.tf) : null;
  if (typeof filter === 'string') return badRequest(filter);
  const wantsEvents =
    (presence === true && options.subscriberMayRead('presence', channel, user)) ||
    (override?.force_push_join_leave ?? options.force_push_join_leave(channel));
  const filtered = {
    joinLeave: wantsEvents && (override?.join_leave ?? options.join_leave(channel)),
    filter,
    filterBytes: filter === null ? 0 : FILTER_OVERHEAD * heapBytesOf(request?.tf),
    view: filter === null ? null : filteredView(filter, format),
  };
  if (request?.type === MAP_TYPE) {
    const result: Delivery['result'] = (outcome) => mapResult(request, filter, outcome);
    return (
      mapRequestError(request, override) ?? { ...filtered, since: requested, isMap: true, isPositioned: true, result }
    );
  }
  const wantsDelta = request?.delta === 'fossil';
  if (wantsDelta && filter !== null) return badRequest('delta cannot be combined with a tags filter');
  // Delta is negotiated: without `delta` in the result, the client expects full payloads.
  const delta = wantsDelta && options.delta(channel) ? new DeltaEncoder(format) : null;

  const recovers =
    (override?.force_recovery ?? options.force_recovery(channel)) ||
    (request?.recoverable === true && mayAskForRecovery(options, channel, user));
  const isPositioned = recovers || override?.force_positioning !== false || request?.positioned === true;
  const automatic = options.auto_cache_recover(channel);
  const cacheMode =
    (automatic || (requested !== undefined && options.cache_recovery(channel))) && mesh.rules.hasHistory(channel);
  if (hasConsumer && (!recovers || automatic || options.cache_recovery(channel)))
    return badRequest('a consumer cannot be used on a channel with cache recovery or without recovery');
  const newest = { epoch: '', offset: filter === null ? -1 : -CACHE_SEARCH_LIMIT };
  // Without `since`, the mesh starts a subscription to a latest-only channel with the latest message.
  const startsAtLatest = isLatestOnly && !hasConsumer && mesh.rules.hasHistory(channel);
  const since = !recovers || startsAtLatest ? undefined : cacheMode ? newest : requested;
  return {
    ...filtered,
    since,
    isMap: false,
    isPositioned,
    view: delta ?? filtered.view,
    result({ history }) {
      let selected = history && filter !== null ? { ...history, replay: history.replay.filter(filter) } : history;
      if (selected && (since === newest || startsAtLatest)) selected = recoverFromCache(selected, requested);
      // Clients read the publications of a server-side subscription only if the result reports a recovery.
      const recoversLatest = startsAtLatest && (requested !== undefined || selected?.recovered === true);
      const fields = recoveryFields(
        isPositioned || recoversLatest ? selected : undefined,
        since !== undefined || recoversLatest || (hasConsumer && history?.recovered !== null),
        delta ? (messages) => delta.encodeAll(messages) : undefined,
      );
      const withheld = {
        ...(!recovers && { recoverable: undefined }),
        ...(!isPositioned && { positioned: undefined }),
      };
      return { ...fields, ...withheld, ...(delta ? { delta: true } : {}) };
    },
  };
}

function filteredView(filter: TagsFilter, format: ProtocolCodec): ChannelView {
  // The first message of an epoch tells the client about that epoch. If the filter rejects it, the next accepted
  // message must do so.
  let hasMissedEpoch = false;
  const wants = (message: Message): boolean => {
    const isWanted = filter(message);
    hasMissedEpoch ||= !isWanted && message.announcesEpoch === true;
    return isWanted;
  };
  const published = (message: Message): Message | null => {
    if (!wants(message)) return null;
    const frame = format.published(hasMissedEpoch ? { ...message, announcesEpoch: true } : message);
    hasMissedEpoch = false;
    return frame;
  };
  return { wants, published };
}

/** Keeps only the newest publication, or none if the client is already at the current position. */
function recoverFromCache(history: RecoveryResult, requested: Since | undefined): RecoveryResult {
  const { position } = history;
  const isCurrent =
    requested !== undefined &&
    requested.offset > 0 &&
    requested.offset === position?.offset &&
    requested.epoch === position.epoch;
  const replay = isCurrent ? [] : history.replay.slice(-1);
  return { ...history, replay, recovered: isCurrent || replay.length > 0 };
}
