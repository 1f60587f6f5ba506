/**
 * A subscriber to one channel that reconnects to a random node and recovers from its position. It uses either the
 * default script or the WebSocket API.
 */
import { WebSocket } from 'ws';
import type { NodeProcess } from '../process.js';
import { type HistoryModel, type Position, type Problem, positionOf } from './model.js';

/** The response to a subscribe. */
interface SubscribeResult {
  readonly position: string;
  readonly recovered?: boolean;
  readonly reason?: string;
}

/** A frame from either protocol, in a common form. */
interface ServerEvent {
  readonly message?: { readonly text: string; readonly position: string };
  readonly began?: SubscribeResult;
  readonly error?: string;
}

/** A position as text and in parsed form. */
interface Cursor {
  readonly text: string;
  readonly at: Position;
}

export interface ClientProtocol {
  address(node: NodeProcess): string;
  subscribe(channel: string, since: string | null): object;
  read(text: string, channel: string): ServerEvent;
}

export const script: ClientProtocol = {
  address: (node) => `ws://${node.addresses.clients[0]}/`,
  subscribe: (channel, since) => ({ op: 'subscribe', channel, positions: true, ...(since && { since }) }),
  read(text) {
    const frame = JSON.parse(text);
    if (frame.op === 'message') return { message: { text: frame.data, position: frame.position } };
    return frame.success ? { began: frame } : { error: text };
  },
};

export const api: ClientProtocol = {
  address: (node) => `ws://${node.addresses.api}/ws/v1`,
  subscribe: (channel, since) => ({
    m: 'mesh.subscribe',
    i: 1,
    p: { c: [channel], ...(since && { since: { [channel]: since } }) },
  }),
  read(text, channel) {
    const frame = JSON.parse(text);
    if (frame.e !== undefined) return { message: { text: frame.p.d, position: frame.p.position } };
    return frame.E === null ? { began: frame.r.history[channel] } : { error: text };
  },
};

/** A failed recovery. */
export interface Unrecovered {
  readonly subscriber: string;
  readonly channel: string;
  readonly reason: string;
  /** Number of messages published since the subscriber's position. */
  readonly missed: number;
}

const RECONNECT_DELAY_MS = 50;

export class RecoveringSubscriber {
  recovered = 0;
  readonly unrecovered: Unrecovered[] = [];
  private socket: WebSocket | null = null;
  private position: Cursor | null = null;
  private closed = false;

  constructor(
    readonly name: string,
    readonly channel: string,
    private readonly port: ClientProtocol,
    private readonly model: HistoryModel,
    /** Returns a running node. */
    private readonly pick: () => NodeProcess,
  ) {}

  /** Connects and resolves after the first successful subscribe. */
  follow(): Promise<void> {
    return new Promise((resolve) => this.connect(resolve));
  }

  /** True if the subscriber has the last accepted message. */
  get isUpToDate(): boolean {
    return this.offset >= this.model.lastOffsetOf(this.channel);
  }

  get offset(): number {
    return this.position?.at.offset ?? 0;
  }

  end(): void {
    this.closed = true;
    this.socket?.terminate();
  }

  private connect(subscribed: () => void): void {
    const requested = this.position;
    /** Offset gaps seen before the subscribe response. They are violations only if the response claims recovery. */
    let gaps: Problem[] | null = [];
    const socket = new WebSocket(this.port.address(this.pick()));
    this.socket = socket;
    socket.on('open', () => socket.send(JSON.stringify(this.port.subscribe(this.channel, requested?.text ?? null))));
    socket.on('message', (bytes: Buffer) => {
      const { message, began, error } = this.port.read(bytes.toString(), this.channel);
      if (message !== undefined) this.receive(message.text, message.position, gaps ?? this.model.problems);
      // A node that is leaving or isolated rejects the subscribe, so try another node.
      if (error !== undefined) socket.terminate();
      if (began === undefined) return;
      this.begin(began, requested, gaps ?? []);
      gaps = null;
      subscribed();
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      if (!this.closed) setTimeout(() => this.closed || this.connect(subscribed), RECONNECT_DELAY_MS);
    });
  }

  private receive(text: string, position: string, gaps: Problem[]): void {
    const at = positionOf(position);
    this.model.observe(this.channel, text, at);
    if (this.position !== null && at.offset !== this.offset + 1)
      gaps.push({ channel: this.channel, text: `${this.name} got ${position} after ${this.position.text}` });
    this.position = { text: position, at };
  }

  /** Handles the subscribe response. Live messages may precede it, but never the replayed ones. */
  private begin(
    { position, recovered, reason }: SubscribeResult,
    requested: Cursor | null,
    gaps: readonly Problem[],
  ): void {
    const at = positionOf(position);
    if (requested !== null && recovered) {
      this.recovered++;
      this.model.problems.push(...gaps);
      if (this.offset < at.offset)
        this.model.problems.push({
          channel: this.channel,
          text: `${this.name} was told to be at ${position}, and is at ${this.offset}`,
        });
      return;
    }
    if (requested !== null)
      this.unrecovered.push({
        subscriber: this.name,
        channel: this.channel,
        reason: `${reason}`,
        missed: at.offset - requested.at.offset,
      });
    if (this.position === requested) this.position = { text: position, at };
  }
}
