/**
 * Publishes as OpenTelemetry spans, for callers that are traced themselves (W3C Trace Context). They are made when the counts are there, of
 * the way that the router has written down, so nodes tell each other nothing for it. What becomes of spans is the business of the SDK
 * that the process was started with; without one they are nothing.
 */
import {
  type Attributes,
  type Context,
  isSpanContextValid,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import type { PublishResult, TraceStep } from '../core/message.js';
import { version } from '../runtime/version.js';

/** Version 00, or a later one, which may have more behind it. */
const TRACEPARENT = /^(?:00|(?!00|ff)[0-9a-f]{2}(?=.{53}(?:-|$)))-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})/;
const LENGTH = 55;

/** The caller's span; null where there is none, or nobody keeps it. */
export function callerOf(traceparent: string): Context | null {
  const [, traceId = '', spanId = '', flags = ''] = TRACEPARENT.exec(traceparent) ?? [];
  const traceFlags = Number.parseInt(flags, 16) & TraceFlags.SAMPLED;
  const caller = { traceId, spanId, traceFlags, isRemote: true };
  if (traceFlags === TraceFlags.NONE || !isSpanContextValid(caller)) return null;
  if (traceparent.startsWith('00') && traceparent.length !== LENGTH) return null;
  return trace.setSpanContext(ROOT_CONTEXT, caller);
}

export interface Published {
  readonly channel: string;
  readonly bytes: number;
}

interface SpanFailure {
  /** The value of `error.type`, which the OpenTelemetry conventions require to have low cardinality. */
  readonly type: 'refused' | 'not_stored' | 'unconfirmed';
  readonly message: string;
}

function markFailed(span: Span, { type, message }: SpanFailure): void {
  span.setAttribute('error.type', type);
  span.setStatus({ code: SpanStatusCode.ERROR, message });
}

/** One publish, from now until its counts are there. */
export class PublishSpan {
  private readonly tracer: Tracer = trace.getTracer('lumesh', version);
  /** Milliseconds since 1970. What comes after is counted from there: the time of day may be set meanwhile. */
  private readonly began = Date.now();
  private readonly since = performance.now();

  constructor(
    private readonly caller: Context,
    private readonly published: Published,
  ) {}

  /** `steps`: the way that it took. */
  counted(steps: readonly TraceStep[], { success, fail, unconfirmed, problem }: PublishResult): void {
    let failure: SpanFailure | undefined;
    if (problem !== undefined) failure = { type: 'not_stored', message: problem };
    else if (unconfirmed.length > 0)
      failure = { type: 'unconfirmed', message: `no answer from ${unconfirmed.join(', ')}` };
    const own = this.tell({ 'lumesh.success': success, 'lumesh.fail': fail }, failure);
    const sent = new Map<string | null, number>();
    for (const { ms, what, node, success, fail } of steps) {
      if (what === 'asked' || what === 'sent') sent.set(node, ms);
      else {
        const name = what === 'answered' ? 'look up' : 'deliver';
        const attributes = what === 'delivered' ? { 'lumesh.success': success, 'lumesh.fail': fail } : {};
        const start = { startTime: this.began + (sent.get(node) ?? 0), attributes };
        const span = this.tracer.startSpan(name, start, own);
        if (node !== null) span.setAttribute('lumesh.node', node);
        if (what === 'silent') markFailed(span, { type: 'unconfirmed', message: 'no answer' });
        span.end(this.began + ms);
      }
    }
  }

  refused(why: string): void {
    this.tell({}, { type: 'refused', message: why });
  }

  /** The whole of it; returns what its parts belong to. */
  private tell(counts: Attributes, failure: SpanFailure | undefined): Context {
    const attributes = {
      'messaging.system': 'lumesh',
      'messaging.operation.name': 'publish',
      'messaging.operation.type': 'send',
      'messaging.destination.name': this.published.channel,
      'messaging.message.body.size': this.published.bytes,
      ...counts,
    };
    const options = { kind: SpanKind.PRODUCER, startTime: this.began, attributes };
    const span = this.tracer.startSpan('publish', options, this.caller);
    if (failure !== undefined) markFailed(span, failure);
    span.end(this.began + performance.now() - this.since);
    return trace.setSpan(this.caller, span);
  }
}
