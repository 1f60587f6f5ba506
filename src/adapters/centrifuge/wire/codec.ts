/**
 * A wire format, shared by all connections that use it. Decodes commands and encodes replies. The listener also uses it
 * to encode publications, direct messages and disconnects. Each message is encoded once per format.
 */

import { channelOfPresenceLog } from '../../../core/channels/presence-log-name.js';
import type { Message } from '../../../core/message/message.js';
import { convertOnce } from '../../../core/util/shared-value.js';
import { DISCONNECTS, type DisconnectCode } from '../codes.js';
import { presencePush } from '../presence.js';
import { type Command, type Fields, sharedMethodOf } from './frames.js';
import { readJson, writeJson } from './json.js';
import { jsonOf, Payload, STRING_HEADERS } from './payload.js';
import { readProtobuf, writeProtobuf } from './protobuf.js';
import { membersOf, pushedPublicationOf } from './publication.js';

interface Frame {
  readonly data: Uint8Array;
  readonly binary: boolean;
}

/** The listener's close reason. `error` is null if a script or the API requested the close. */
interface CloseReason extends DisconnectCode {
  readonly error: string | null;
}

export abstract class ProtocolCodec {
  abstract readonly name: string;
  /** Whether frames are binary. */
  abstract readonly binary: boolean;
  /** The content type of a streaming HTTP response in this format. */
  abstract readonly contentType: string;
  /** False for unidirectional formats, whose clients cannot send commands. */
  readonly isBidirectional: boolean = true;
  private last: Message | null = null;
  private lastEncoded: Message | null = null;

  /** Throws Malformed. */
  abstract read(frame: Uint8Array): Command[];
  abstract write(fields: Fields): Uint8Array;
  protected abstract publication(message: Message): Uint8Array;

  published(message: Message): Message | null {
    if (message !== this.last) {
      const data = channelOfPresenceLog(message.channel) === null ? this.publication(message) : this.presence(message);
      this.lastEncoded = data === null ? null : { ...message, data, binary: this.binary };
      this.last = message;
    }
    return this.lastEncoded;
  }

  private presence(message: Message): Uint8Array | null {
    const push = presencePush(message);
    return push === null ? null : this.write(push);
  }

  sent(data: Uint8Array, binary: boolean, isString?: boolean): Frame {
    const payload = new Payload(data, binary, isString ? STRING_HEADERS : undefined);
    return { data: this.write({ push: { message: { data: payload } } }), binary: this.binary };
  }

  closeReason(closeReason: CloseReason): CloseReason {
    if (closeReason.error !== null) return { ...closeReason, ...LISTENER_DISCONNECTS.get(closeReason.code) };
    if (closeReason.code !== 1000) return closeReason;
    const { code, reason } = DISCONNECTS.forceNoReconnect;
    return { ...closeReason, code, reason: closeReason.reason || reason };
  }

  // Keepalive and close frames for transports other than WebSocket

  get filler(): Uint8Array {
    return this.write({});
  }
  encodeClose({ code, reason }: DisconnectCode): Uint8Array {
    return this.write({ push: { disconnect: { code, reason } } });
  }
}

/**
 * Maps the codes of listeners/close-reasons.ts. Code 1009 (message too large) is unchanged, because clients recognize it.
 */
const LISTENER_DISCONNECTS: ReadonlyMap<number, DisconnectCode> = new Map<number, DisconnectCode>([
  [1001, DISCONNECTS.noPong],
  [1008, DISCONNECTS.tooManyRequests],
  [1012, DISCONNECTS.shutdown],
  [1013, DISCONNECTS.slow],
]);

export class JsonFormat extends ProtocolCodec {
  readonly binary = false;
  readonly separator: Uint8Array | undefined = Buffer.from('\n');

  /** `before` and `after` delimit frames on transports that have no framing. */
  constructor(
    readonly name = 'json',
    readonly contentType = 'application/json',
    private readonly before = '',
    private readonly after = '',
  ) {
    super();
  }

  read(frame: Uint8Array): Command[] {
    return readJson(frame);
  }

  write(fields: Fields): Uint8Array {
    const method = sharedMethodOf(fields);
    if (method === undefined) return this.framed(writeJson(fields));
    const encode = (result: Fields): Buffer => Buffer.from(`"${method}":${writeJson(result)}}${this.after}`);
    const rest = convertOnce(fields[method] as Fields, encode, this);
    return Buffer.concat([Buffer.from(`${this.before}{"id":${fields.id},`), rest]);
  }
  private framed(text: string): Uint8Array {
    return Buffer.from(this.before + text + this.after);
  }

  /** Builds the JSON directly, because this is the hot path. */
  protected publication(message: Message): Uint8Array {
    const { channel, position, headers, change } = message;
    const key = change === undefined ? '' : `"key":${JSON.stringify(change.key)},`;
    const offset = position === undefined ? '' : `,"offset":${position.offset}`;
    const pub =
      change?.isRemoval || message.announcesEpoch
        ? writeJson(pushedPublicationOf(message))
        : `{${key}"data":${jsonOf(message)}${membersOf(headers)}${offset}}`;
    return this.framed(this.pushed(`{"channel":${JSON.stringify(channel)},"pub":${pub}}`));
  }
  protected pushed(push: string): string {
    return `{"push":${push}}`;
  }
}

/**
 * The format of unidirectional clients. They send only a bare connect request and receive pushes without the reply
 * envelope.
 */
export class UnidirectionalCodec extends JsonFormat {
  override readonly isBidirectional = false;
  override readonly separator = undefined;

  override read(frame: Uint8Array): Command[] {
    const text = Buffer.from(frame.buffer, frame.byteOffset, frame.length).toString().trim();
    return readJson(Buffer.from(`{"id":1,"connect":${text.replace(/[\r\n]/g, ' ') || '{}'}}`));
  }

  override write({ connect, push }: Fields): Uint8Array {
    return super.write(connect === undefined ? ((push as Fields) ?? {}) : { connect });
  }

  protected override pushed(push: string): string {
    return push;
  }
}

export class ProtobufFormat extends ProtocolCodec {
  readonly binary = true;
  /** Each message starts with its length. */
  readonly separator = new Uint8Array(0);
  readonly contentType = 'application/octet-stream';

  constructor(readonly name = 'protobuf') {
    super();
  }

  read(frame: Uint8Array): Command[] {
    return readProtobuf(frame);
  }

  write(fields: Fields): Uint8Array {
    return writeProtobuf(fields);
  }

  protected publication(message: Message): Uint8Array {
    return this.write({ push: { channel: message.channel, pub: pushedPublicationOf(message) } });
  }
}
