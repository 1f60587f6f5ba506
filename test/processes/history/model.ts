/**
 * A model of channels with history, built from what writers and subscribers observe. Messages and positions must map
 * one to one. A subscriber that sees consecutive offsets up to the last one therefore has every message once and in
 * order.
 */

export interface Position {
  readonly epoch: string;
  readonly offset: number;
}

export function positionOf(text: string): Position {
  const at = text.lastIndexOf(':');
  return { epoch: text.slice(0, at), offset: Number(text.slice(at + 1)) };
}

/** A violation of a history guarantee. */
export interface Problem {
  readonly channel: string;
  readonly text: string;
}

interface Stream {
  /** Messages by offset. */
  readonly messages: string[];
  readonly offsets: Map<string, number>;
  readonly epochs: Set<string>;
  /** Offset of the last accepted message. */
  lastOffset: number;
}

export class HistoryModel {
  readonly problems: Problem[] = [];
  accepted = 0;
  private readonly streams = new Map<string, Stream>();

  /** Records that a writer's publish was acknowledged at a position. */
  accept(channel: string, message: string, position: Position): void {
    this.accepted++;
    this.observe(channel, message, position);
    const stream = this.stream(channel);
    stream.lastOffset = Math.max(stream.lastOffset, position.offset);
  }

  /** Records that a message was observed at a position. */
  observe(channel: string, message: string, { epoch, offset }: Position): void {
    const { messages, offsets, epochs } = this.stream(channel);
    epochs.add(epoch);
    const other = messages[offset];
    if (other !== undefined && other !== message)
      this.problems.push({ channel, text: `${other} and ${message} are both at ${offset}` });
    const before = offsets.get(message);
    if (before !== undefined && before !== offset)
      this.problems.push({ channel, text: `${message} is at ${before} and at ${offset}` });
    messages[offset] = message;
    offsets.set(message, offset);
  }

  lastOffsetOf(channel: string): number {
    return this.stream(channel).lastOffset;
  }

  /** Number of leader changes over all channels. */
  get leaderChanges(): number {
    let count = 0;
    for (const { epochs } of this.streams.values()) count += Math.max(0, epochs.size - 1);
    return count;
  }

  private stream(channel: string): Stream {
    let stream = this.streams.get(channel);
    if (stream === undefined) {
      stream = { messages: [], offsets: new Map(), epochs: new Set(), lastOffset: 0 };
      this.streams.set(channel, stream);
    }
    return stream;
  }
}
