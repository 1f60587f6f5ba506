/**
 * A subscriber to one channel that reconnects to a random node and recovers from its position. It uses either the
 * default script or the WebSocket API.
 */
import { WebSocket } from 'ws';
import type { NodeProcess } from '../process.js';
import { type HistoryBook, type Position, type Problem, positionOf } from './book.js';

/** The response to a subscribe. */
interface Beginning {
  readonly position: string;
  readonly recovered?: boolean;
  readonly reason?: string;
}

/** A frame from either protocol, in a common form. */
interface Heard {
  readonly message?: { readonly text: string; readonly position: string };
  readonly began?: Beginning;
  readonly error?: string;
}

/** A position as text and in parsed form. */
interface Place {
  readonly text: string;
  readonly at: Position;
}

export interface Port {
  address(node: NodeProcess): string;
  subscribe(channel: string, since: string | null): object;
  read(text: string, channel: string): Heard;
}

export const script: Port = {
  address: (node) => `ws://${node.addresses.clients[0]}/`,
  subscribe: (channel, since) => ({ op: 'subscribe', channel, positions: true, ...(since && { since }) }),
  read(text) {
    const said = JSON.parse(text);
    if (said.op === 'message') return { message: { text: said.data, position: said.position } };
    return said.success ? { began: said } : { error: text };
  },
};

export const api: Port = {
  address: (node) => `ws://${node.addresses.api}/ws/v1`,
  subscribe: (channel, since) => ({
    m: 'mesh.subscribe',
    i: 1,
    p: { c: [channel], ...(since && { since: { [channel]: since } }) },
  }),
  read(text, channel) {
    const said = JSON.parse(text);
    if (said.e !== undefined) return { message: { text: said.p.d, position: said.p.position } };
    return said.E === null ? { began: said.r.history[channel] } : { error: text };
  },
};

/** A failed recovery. */
export interface Unrecovered {
  readonly follower: string;
  readonly channel: string;
  readonly reason: string;
  /** Number of messages published since the subscriber's position. */
  readonly missed: number;
}

const AGAIN_MS = 50;

export class Follower {
  recovered = 0;
  readonly unrecovered: Unrecovered[] = [];
  private socket: WebSocket | null = null;
  private position: Place | null = null;
  private over = false;

  constructor(
    readonly name: string,
    readonly channel: string,
    private readonly port: Port,
    private readonly book: HistoryBook,
    /** Returns a running node. */
    private readonly pick: () => NodeProcess,
  ) {}

  /** Connects and resolves after the first successful subscribe. */
  follow(): Promise<void> {
    return new Promise((resolve) => this.connect(resolve));
  }

  /** True if the subscriber has the last accepted message. */
  get isUpToDate(): boolean {
    return this.offset >= this.book.topOf(this.channel);
  }

  get offset(): number {
    return this.position?.at.offset ?? 0;
  }

  end(): void {
    this.over = true;
    this.socket?.terminate();
  }

  private connect(subscribed: () => void): void {
    const asked = this.position;
    /** Offset gaps seen before the subscribe response. They are violations only if the response claims recovery. */
    let holes: Problem[] | null = [];
    const socket = new WebSocket(this.port.address(this.pick()));
    this.socket = socket;
    socket.on('open', () => socket.send(JSON.stringify(this.port.subscribe(this.channel, asked?.text ?? null))));
    socket.on('message', (bytes: Buffer) => {
      const { message, began, error } = this.port.read(bytes.toString(), this.channel);
      if (message !== undefined) this.take(message.text, message.position, holes ?? this.book.problems);
      // A node that is leaving or isolated rejects the subscribe, so try another node.
      if (error !== undefined) socket.terminate();
      if (began === undefined) return;
      this.begin(began, asked, holes ?? []);
      holes = null;
      subscribed();
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      if (!this.over) setTimeout(() => this.over || this.connect(subscribed), AGAIN_MS);
    });
  }

  private take(text: string, position: string, holes: Problem[]): void {
    const at = positionOf(position);
    this.book.see(this.channel, text, at);
    if (this.position !== null && at.offset !== this.offset + 1)
      holes.push({ channel: this.channel, text: `${this.name} got ${position} after ${this.position.text}` });
    this.position = { text: position, at };
  }

  /** Handles the subscribe response. Live messages may precede it, but never the replayed ones. */
  private begin({ position, recovered, reason }: Beginning, asked: Place | null, holes: readonly Problem[]): void {
    const at = positionOf(position);
    if (asked !== null && recovered) {
      this.recovered++;
      this.book.problems.push(...holes);
      if (this.offset < at.offset)
        this.book.problems.push({
          channel: this.channel,
          text: `${this.name} was told to be at ${position}, and is at ${this.offset}`,
        });
      return;
    }
    if (asked !== null)
      this.unrecovered.push({
        follower: this.name,
        channel: this.channel,
        reason: `${reason}`,
        missed: at.offset - asked.at.offset,
      });
    if (this.position === asked) this.position = { text: position, at };
  }
}
