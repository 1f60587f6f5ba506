/** A FollowPresence stream: sends a channel's member list and then every change. A slow consumer is disconnected. */
import { validateChannelName } from '../../core/channels/channel-name.js';
import { formatPosition } from '../../core/history/log/position.js';
import type { Cancel } from '../../core/ports.js';
import type { PresenceChangeEntry } from '../../core/presence/entry-codec.js';
import type { MeshError } from '../../errors.js';
import type { FollowOutcome } from '../backplane.js';
import { presenceError } from '../handlers/reading.js';
import { invalid } from '../json.js';
import { type StreamContext, StreamOutput, validateHeartbeat } from './stream-output.js';

export interface FollowPresenceRequest {
  readonly channel: string;
  readonly heartbeat_seconds: number;
}

export interface GrpcPresenceDeps extends StreamContext {
  /** Encodes a PresenceEvent. */
  encode(event: object): Buffer;
}

export class GrpcPresence extends StreamOutput<GrpcPresenceDeps> {
  private cancel: Cancel = () => {};

  protected cancelled(): void {
    this.end(null);
  }

  begin(request: FollowPresenceRequest): void {
    const { channel } = request;
    const problem = validateChannelName(channel) ?? validateHeartbeat(request.heartbeat_seconds);
    if (problem !== null) return this.close(invalid(problem));
    const cancel = this.context.backplane.followPresence(
      channel,
      (change) => this.changed(change),
      (outcome) => this.began(request, outcome),
    );
    // The stream may have ended synchronously during the call.
    if (this.finished) cancel();
    else this.cancel = cancel;
  }

  private began({ channel, heartbeat_seconds }: FollowPresenceRequest, outcome: FollowOutcome): void {
    if (!outcome.ok) return this.close(presenceError(channel, outcome.reason));
    this.send({ list: { ...outcome, position: formatPosition(outcome.position) } });
    this.startHeartbeats(heartbeat_seconds, this.context.encode({ heartbeat: true }));
  }

  private changed({ event, client, user, info, clients, users }: PresenceChangeEntry): void {
    this.send({ event, member: { client, user, info }, clients, users });
  }

  private send(event: object): void {
    if (!this.finished && this.admit(0) === 'sent') this.write(this.context.encode(event));
  }

  override evict(): void {
    if (!this.finished) super.evict();
  }

  protected abort(): void {
    this.writer.discard();
    this.end(null);
  }

  close(error: MeshError): void {
    this.writer.discard();
    this.end(error);
  }

  private end(error: MeshError | null): void {
    if (this.finished) return;
    this.finished = true;
    this.cancel();
    this.ended(error);
  }
}
