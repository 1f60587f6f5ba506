/** One subscription of a client: what the mesh hands its messages to. Those that come before the client was told of it wait. */
import type { Message } from '../../core/message.js';
import type { Subscriber } from '../../core/ports.js';
import { PendingMessages } from '../subscribe-buffer.js';
import { bytesOf } from './channel-escaping.js';
import type { Glob } from './glob.js';
import type { OutputBuffer } from './output-buffer.js';
import type { Kind, PushCache } from './push-cache.js';

/** Where a client's messages go. */
export interface Listener {
  readonly output: OutputBuffer;
  readonly pushes: PushCache;
  /** It wanted more than it may have, or got more than it takes; counted as `reason`. */
  gaveUp(reason: string): void;
}

/** Messages that wait for one confirmation; one more counts as failed at its publisher. */
const MAX_HELD = 1000;
const NOTHING = (): boolean => false;

export class Subscription implements Subscriber {
  isConfirmed = false;
  /** A pattern of the mesh matches more than one of Redis may mean. */
  wants?: (message: Message) => boolean;
  private held: PendingMessages | null = null;
  private readonly output: OutputBuffer;
  private readonly pushes: PushCache;

  constructor(
    readonly id: string,
    readonly kind: Kind,
    /** As the client wrote it. */
    readonly bytes: Buffer,
    /** What the mesh calls it. */
    readonly name: string,
    glob: Glob | null,
    private readonly listener: Listener,
  ) {
    this.output = listener.output;
    this.pushes = listener.pushes;
    this.wants = glob === null ? undefined : ({ channel }) => glob.matches(bytesOf(channel));
  }

  /** Its client is gone: from here on it is nobody's, also where the mesh hears of that later. */
  end(): void {
    this.wants = NOTHING;
  }

  onMessage(message: Message): boolean {
    if (this.isConfirmed)
      return this.output.write(this.pushes.encode(this.kind, this.bytes, message, this.output.protocol));
    this.held ??= new PendingMessages(
      MAX_HELD,
      () => 1,
      (reason) => this.listener.gaveUp(reason),
    );
    return this.held.hold(this.name, message);
  }

  /** The client has been told: what waited goes to it, and from now on all that comes. */
  release(): void {
    this.isConfirmed = true;
    const { held } = this;
    this.held = null;
    for (const message of held?.release(this.name) ?? []) this.onMessage(message);
  }
}
