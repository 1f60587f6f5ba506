/** One FollowPresence stream: who is on a channel, and every change after that. Ended when the client does not read. */
import type { ServerWritableStream } from '@grpc/grpc-js';
import type { ApiConfig } from '../../config/schema.js';
import { validateChannelName } from '../../core/channel-name.js';
import { recordDrop } from '../../core/drop-reasons.js';
import { formatPosition } from '../../core/history/position.js';
import type { PresenceOutcome } from '../../core/message.js';
import type { Cancel, LogFields } from '../../core/ports.js';
import type { PresenceChangeEntry } from '../../core/presence/entry-codec.js';
import { MeshError } from '../../errors.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import type { Backplane } from '../backplane.js';
import { invalid, notThere } from '../operations.js';
import { FramedWriter } from './framed-writer.js';

export interface FollowPresenceRequest {
  readonly channel: string;
}

export interface GrpcPresenceShell {
  readonly backplane: Backplane;
  readonly limits: ApiConfig;
  readonly outbound: SharedBudget;
  /** A PresenceEvent as bytes. */
  encode(event: object): Buffer;
}

export class GrpcPresence {
  private readonly writer: FramedWriter;
  private over = false;
  private cancel: Cancel = () => {};

  constructor(
    call: ServerWritableStream<unknown, unknown>,
    private readonly shell: GrpcPresenceShell,
    /** Called once; with an error where it is this side that ends it. */
    private readonly ended: (error: MeshError | null) => void,
    private readonly whose: LogFields,
  ) {
    this.writer = new FramedWriter(call, () => {});
    call.on('cancelled', () => this.end(null));
  }

  begin({ channel }: FollowPresenceRequest): void {
    const problem = validateChannelName(channel);
    if (problem !== null) return this.close(invalid(problem));
    const cancel = this.shell.backplane.followPresence(
      channel,
      (change) => this.changed(change),
      (outcome) => this.began(channel, outcome),
    );
    // It may have ended within the call.
    if (this.over) cancel();
    else this.cancel = cancel;
  }

  private began(channel: string, outcome: PresenceOutcome): void {
    if (!outcome.ok) return this.close(notThere(channel, outcome.reason));
    this.write({ list: { ...outcome, position: formatPosition(outcome.position) } });
  }

  private changed({ event, client, user, info, clients, users }: PresenceChangeEntry): void {
    this.write({ event, member: { client, user, info }, clients, users });
  }

  private write(event: object): void {
    if (this.over) return;
    if (this.writer.waiting <= this.shell.limits.maxBackpressureBytes) {
      const encoded = this.shell.encode(event);
      this.writer.add(encoded);
      return this.shell.outbound.gave(encoded.length);
    }
    recordDrop(this.shell.backplane, 'slow_back_end', this.whose);
    this.close(new MeshError('overloaded', 'this stream was not read fast enough (api.maxBackpressureBytes)'));
  }

  get queuedBytes(): number {
    return this.writer.waiting;
  }

  abort(): void {
    if (!this.over) recordDrop(this.shell.backplane, 'waiting_bytes', this.whose);
    this.writer.discard();
    this.end(null);
  }

  close(error: MeshError): void {
    this.writer.discard();
    this.end(error);
  }

  private end(error: MeshError | null): void {
    if (this.over) return;
    this.over = true;
    this.cancel();
    this.ended(error);
  }
}
