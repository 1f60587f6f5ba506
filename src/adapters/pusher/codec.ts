/** Encodes an app's channel messages once for all its subscribers, and maps the listener's close reasons to Pusher's codes. */
import type { Message } from '../../core/message/message.js';
import { type CloseReason, IDLE, MISSED_MESSAGES, RESTART, SLOW_CONSUMER } from '../../listeners/close-reasons.js';
import type { Codec } from '../../listeners/handlers.js';
import type { App } from './app.js';
import { eventFrame } from './events.js';
import { CODES } from './frames.js';

const CLOSE_CODES = new Map<CloseReason, number>([
  [RESTART, CODES.reconnect],
  [MISSED_MESSAGES, CODES.reconnect],
  [IDLE, CODES.pongTimeout],
  [SLOW_CONSUMER, CODES.overCapacity],
]);

export class PusherCodec implements Codec {
  readonly name: string;
  private last: Message | null = null;
  private lastEncoded: Message | null = null;

  constructor(private readonly app: App) {
    this.name = `pusher:${app.config.id}:${app.config.channelPrefix}`;
  }

  published(message: Message): Message | null {
    if (message !== this.last) {
      this.last = message;
      this.lastEncoded = { ...message, data: eventFrame(this.app.fromMesh(message.channel), message), binary: false };
    }
    return this.lastEncoded;
  }

  sent(data: Uint8Array): { readonly data: Uint8Array; readonly binary: boolean } {
    return { data: eventFrame(undefined, { data }), binary: false };
  }

  closeReason(reason: CloseReason): CloseReason {
    return { ...reason, code: CLOSE_CODES.get(reason) ?? reason.code };
  }
}
