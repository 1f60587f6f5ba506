/** Writes one log line for each administrative call. See "Audit log" in docs/security.md. */
import type { Log, Meter } from '../ports.js';
import { setBounded } from '../util/bounded-map.js';
import { LogLimiter } from '../util/log-limiter.js';
import { TokenBucket } from '../util/token-bucket.js';
import { recordDrop } from './drop-reasons.js';

type Values = Readonly<Record<string, unknown>>;

export interface AuditedCall {
  /** The API user or the Pusher app. It is empty for a script, the library, and an API without users. */
  readonly caller: string;
  /** Empty for a call from inside the process. */
  readonly address: string;
  /** The interface that received the call, such as `grpc`. */
  readonly via: string;
  /** The entry file of the script that made the call. */
  readonly entry?: string;
  /** The name in version 2 of the API, if that has an equivalent method. */
  readonly method: string;
  /** Identifies what the call affects. The values may be unvalidated, but must not be payloads or secrets. */
  readonly target: Values;
  /** True if the call reads one of many parts of its target. */
  readonly readsPart?: boolean;
}

/** A refused call had no effect, whereas a failed one may have had. `error` is a code, because a message can quote the request. */
export type AuditOutcome =
  | { readonly outcome: 'ok'; readonly result?: Values }
  | { readonly outcome: 'refused' | 'failed'; readonly error: string };

/** Returns the outcome of a call in a protocol that reports errors as HTTP statuses. */
export function outcomeOfStatus(status: number): AuditOutcome {
  if (status < 300) return { outcome: 'ok' };
  return { outcome: status < 500 ? 'refused' : 'failed', error: String(status) };
}

/** The longest valid channel name fits. */
const MAX_TEXT_LENGTH = 1024;
/** Refused calls need no permission, so their lines get less of the log's buffer. */
const MAX_REFUSED_TEXT_LENGTH = 200;
const MAX_LIST_ITEMS = 10;
const REFUSAL_BURST = 20;
const REFUSALS_PER_SECOND = 1;
const MAX_REFUSAL_BUCKETS = 1000;
/** A caller that keeps reading the parts of one target is logged once in this interval. */
const PART_INTERVAL_MS = 60_000;

export class AuditLog {
  /** Each caller has its own limit for each method, so that a loop cannot suppress any other line. */
  private readonly refusals = new Map<string, TokenBucket>();
  private readonly parts = new LogLimiter(PART_INTERVAL_MS);

  constructor(
    private readonly output: { readonly log: Log; readonly meter: Pick<Meter, 'count'> },
    private readonly now: () => number,
  ) {}

  /** Logs a call that has ended. The line has no `event` field, which keeps it out of the event list. */
  record(call: AuditedCall, ending: AuditOutcome): void {
    const { caller, address, via, entry, method, readsPart } = call;
    const isLimited = ending.outcome === 'refused' || (ending.outcome === 'failed' && readsPart);
    if (isLimited && !this.allowsRefusal(call))
      return recordDrop(this.output, 'audit_refusals', { user: caller, address, method });
    const target = bounded(call.target, isLimited ? MAX_REFUSED_TEXT_LENGTH : MAX_TEXT_LENGTH);
    const line = { audit: true, caller, address, via, ...(entry && { entry }), method, target };
    if (ending.outcome === 'ok' && readsPart && !this.parts.allows(this.now(), JSON.stringify(line))) return;
    const details =
      ending.outcome === 'ok' ? { result: bounded(ending.result ?? {}, MAX_TEXT_LENGTH) } : { error: ending.error };
    this.output.log.info('administrative call', { ...line, outcome: ending.outcome, ...details });
  }

  private allowsRefusal({ caller, address, entry = '', method }: AuditedCall): boolean {
    const key = `${method} ${caller || address || entry}`;
    let bucket = this.refusals.get(key);
    if (bucket === undefined) {
      bucket = new TokenBucket(REFUSALS_PER_SECOND, REFUSAL_BURST, this.now());
      setBounded(this.refusals, key, bucket, MAX_REFUSAL_BUCKETS);
    }
    return bucket.take(this.now()) === 0;
  }
}

/** Omits empty values, and shortens long strings and lists. */
function bounded(values: Values, maxLength: number): Values {
  const scalar = (value: unknown): unknown => {
    if (typeof value === 'number' || typeof value === 'boolean') return value;
    if (typeof value !== 'string') return '(invalid)';
    return (value.length > maxLength ? `${value.slice(0, maxLength)}…` : value).toWellFormed();
  };
  const list = (items: readonly unknown[]): unknown[] => [
    ...items.slice(0, MAX_LIST_ITEMS).map(scalar),
    ...(items.length > MAX_LIST_ITEMS ? [`(${items.length - MAX_LIST_ITEMS} more)`] : []),
  ];
  return Object.fromEntries(
    Object.entries(values)
      .filter(([, value]) => (Array.isArray(value) ? value.length > 0 : (value ?? '') !== ''))
      .map(([name, value]) => [name, Array.isArray(value) ? list(value) : scalar(value)]),
  );
}
