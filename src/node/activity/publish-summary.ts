/** Reduces a publish to a few numbers, and describes them to operators. They contain no message data. */
import type { Outgoing } from '../../core/mesh/publish.js';
import type { Message } from '../../core/message/message.js';
import type { WriteSuccess } from '../../core/message/outcome.js';
import type { PublishKind } from '../../core/monitoring/publish-observer.js';
import { counted, type Explanation } from './wording.js';

export interface PublishSummary {
  readonly flags: number;
  readonly bytes: number;
  readonly sent: number;
  readonly unsent: number;
  /** The offset in the channel's history, or 0. */
  readonly offset: number;
}

const BINARY = 1;
const NOT_JSON = 2;
const JSON_STRING = 4;
const NO_HISTORY = 8;
const SKIPS_HISTORY = 16;
const MAP_WRITE = 32;
const COPY = 64;
const UNCOUNTED = 128;
const DUPLICATE = 256;
const UNCONFIRMED = 512;
const HOOK_SKIPPED = 1024;
const HOOK_FAILED = 2048;

const HOOK_EFFECT = "so that listener's subscribers with positions did not receive it";
const KIND_FLAGS = { plain: NO_HISTORY, stored: 0, unstored: SKIPS_HISTORY, map: MAP_WRITE, copy: COPY };
const [SPACE, QUOTE, OPEN_BRACE, CLOSE_BRACE, OPEN_BRACKET, CLOSE_BRACKET] = Buffer.from(' "{}[]');
/** Marks the characters with which a JSON number, `true`, `false` or `null` can begin and end. */
const [SCALAR_STARTS, SCALAR_ENDS] = ['0123456789-tfn', '0123456789el'].map((characters) =>
  Uint8Array.from({ length: 256 }, (_, code) => Number(characters.includes(String.fromCharCode(code)))),
);

export const messageFlags = ({ data, binary }: Outgoing, kind: PublishKind): number =>
  KIND_FLAGS[kind] | (binary ? BINARY : textFlags(data));

/** Looks only at the ends of the text, because parsing would be too slow. It never marks valid JSON as NOT_JSON. */
function textFlags(data: Uint8Array): number {
  if (data.length === 0) return 0;
  let end = data.length - 1;
  if (end > 0 && data[end] <= SPACE) end--;
  const first = data[0];
  const last = data[end];
  if (first <= SPACE || last <= SPACE) return 0;
  if (first === OPEN_BRACE)
    return last === CLOSE_BRACE && (data[1] === QUOTE || data[1] <= SPACE || end === 1) ? 0 : NOT_JSON;
  if (first === OPEN_BRACKET) return last === CLOSE_BRACKET ? 0 : NOT_JSON;
  if (first === QUOTE) return last === QUOTE ? JSON_STRING : NOT_JSON;
  return SCALAR_STARTS[first] && SCALAR_ENDS[last] ? 0 : NOT_JSON;
}

/** `result` is null if the publisher did not wait for it. */
export function summarize(flags: number, bytes: number, result: WriteSuccess | null): PublishSummary {
  if (result === null) return { flags: flags | UNCOUNTED, bytes, sent: 0, unsent: 0, offset: 0 };
  const outcome = (result.kind === 'duplicate' ? DUPLICATE : 0) | (result.unconfirmed.length > 0 ? UNCONFIRMED : 0);
  const offset = result.position?.offset ?? 0;
  return { flags: flags | outcome, bytes, sent: result.success, unsent: result.fail, offset };
}

/** Summarizes a message that `on_publish` has not formatted on this node. */
export function summarizeMiss({ data }: Message, miss: 'skipped' | 'failed'): PublishSummary {
  return { flags: miss === 'skipped' ? HOOK_SKIPPED : HOOK_FAILED, bytes: data.length, sent: 0, unsent: 0, offset: 0 };
}

export const eventOf = ({ flags }: PublishSummary): 'publish' | 'delivery' =>
  flags & (HOOK_SKIPPED | HOOK_FAILED) ? 'delivery' : 'publish';

export function describePublish(summary: PublishSummary): Explanation {
  const { flags, bytes } = summary;
  const kind = flags & MAP_WRITE ? 'map write, ' : flags & COPY ? 'forwarded message or dead letter, ' : '';
  const format =
    flags & BINARY ? ', binary' : flags & NOT_JSON ? ', not JSON' : flags & JSON_STRING ? ', a JSON string' : '';
  const { reason, text } = describeOutcome(summary);
  return { reason, text: `${kind}${counted(bytes, 'byte')}${format}; ${text}` };
}

function describeOutcome({ flags, sent, unsent, offset }: PublishSummary): Explanation {
  if (flags & HOOK_SKIPPED) return { reason: 'skipped', text: `on_publish returned nothing, ${HOOK_EFFECT}` };
  if (flags & HOOK_FAILED) return { reason: 'failed', text: `on_publish failed, ${HOOK_EFFECT}` };
  if (flags & DUPLICATE)
    return { reason: 'duplicate', text: 'not sent, because an earlier publish had the same idempotency key' };
  if (flags & UNCOUNTED) return { reason: '', text: 'subscribers not counted, because the publisher did not wait' };
  const counts = `${offset > 0 ? `stored at offset ${offset}; ` : ''}sent to ${counted(sent, 'subscriber')}`;
  if (flags & UNCONFIRMED)
    return { reason: 'unconfirmed', text: `${counts} or more; a node did not confirm its deliveries` };
  if (unsent > 0) return { reason: 'failed', text: `${counts}, failed or skipped for ${unsent}` };
  if (sent > 0) return { reason: '', text: counts };
  const lost =
    flags & NO_HISTORY
      ? ', and the channel has no history'
      : flags & SKIPS_HISTORY
        ? ', and the publisher skipped the history'
        : '';
  return { reason: 'no_subscribers', text: counts + lost };
}
