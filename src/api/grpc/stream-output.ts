/** The output of one server-streaming gRPC call. */
import type { ServerWritableStream } from '@grpc/grpc-js';
import type { ApiConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { LogFields } from '../../core/ports.js';
import { MeshError } from '../../errors.js';
import { apiSendLimit, ClientOutput } from '../../flow-control/client-output.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import type { Backplane } from '../backplane.js';
import { type Framed, FramedWriter } from './framed-writer.js';

export interface StreamContext {
  readonly backplane: Backplane;
  readonly limits: ApiConfig;
  readonly outbound: SharedBudget;
}

const MAX_HEARTBEAT_SECONDS = 3600;

/** Returns an error message if the `heartbeat_seconds` of a request is out of range, or null. */
export function validateHeartbeat(seconds: number): string | null {
  if (seconds <= MAX_HEARTBEAT_SECONDS) return null;
  return `heartbeat_seconds must be at most ${MAX_HEARTBEAT_SECONDS}, but it is ${seconds}`;
}

export abstract class StreamOutput<Context extends StreamContext = StreamContext> extends ClientOutput {
  protected readonly writer: FramedWriter;
  protected finished = false;
  private heartbeats: NodeJS.Timeout | undefined;

  constructor(
    protected readonly call: ServerWritableStream<unknown, unknown>,
    protected readonly context: Context,
    /** Called when the stream closes, with an error if the server closes it. */
    protected readonly ended: (error: MeshError | null) => void,
    private readonly logFields: LogFields,
  ) {
    super(apiSendLimit(context.limits, context.outbound));
    this.writer = new FramedWriter(call, () => this.written());
    call.on('cancelled', () => {
      clearInterval(this.heartbeats);
      this.writer.discard();
      this.cancelled();
    });
  }

  /** Ends the stream with an error status. */
  abstract close(error: MeshError): void;
  protected abstract cancelled(): void;
  /** Runs after each batch is written. */
  protected written(): void {}

  get bufferedBytes(): number {
    return this.writer.queuedBytes;
  }

  recordDrop(reason: string): void {
    recordDrop(this.context.backplane, reason, this.logFields);
  }

  /** Sends `heartbeat` every `seconds`, unless that is 0. It is skipped while other messages are waiting. */
  protected startHeartbeats(seconds: number, heartbeat: Buffer): void {
    if (seconds === 0 || this.finished) return;
    this.heartbeats = setInterval(() => {
      if (this.finished) clearInterval(this.heartbeats);
      else if (this.writer.isIdle) this.writer.add(heartbeat);
    }, seconds * 1000).unref();
  }

  protected write(encoded: Framed): void {
    this.writer.add(encoded);
    this.context.outbound.recordWrite(encoded.length);
  }

  protected disconnectSlow(): void {
    this.writer.discard();
    this.close(
      new MeshError(
        'overloaded',
        'the messages of this call were not read fast enough; read faster, or raise api.maxBackpressureBytes',
      ),
    );
  }
}
