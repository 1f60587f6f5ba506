/**
 * A backend that publishes to channels with history. Each message has an idempotency key and is retried, on another
 * node if necessary, until it is accepted.
 */
import { WebSocket } from 'ws';
import type { NodeProcess } from '../process.js';
import type { HistoryModel } from './model.js';

interface Reply {
  readonly i: number;
  readonly E: { readonly m: string } | null;
  readonly r?: { readonly o: number; readonly ep: string };
}

const AGAIN_MS = 50;
/** The publishes of one tick share the frames between nodes, so each one takes less CPU time. */
const TICK_MS = 40;
/** A writer slows down at this number of unfinished publishes, so that a slow machine builds no endless backlog. */
const MAX_PENDING = 1000;

export class Writer {
  /** Number of retried publishes. */
  repeated = 0;
  private readonly waiting = new Map<number, string>();
  private socket: WebSocket | null = null;
  private timer: NodeJS.Timeout | null = null;
  private count = 0;
  private over = false;

  constructor(
    private readonly name: string,
    private readonly channels: readonly string[],
    private readonly model: HistoryModel,
    /** Returns a running node. */
    private readonly pick: () => NodeProcess,
  ) {
    this.connect();
  }

  /** Publishes to the channels in turn until `stop` is called. */
  begin(perSecond: number): void {
    let due = 0;
    let lastAt = performance.now();
    this.timer = setInterval(() => {
      const now = performance.now();
      due = Math.min(due + ((now - lastAt) * perSecond) / 1000, MAX_PENDING - this.pending);
      lastAt = now;
      for (; due >= 1; due--) {
        const number = ++this.count;
        this.waiting.set(number, this.channels[number % this.channels.length]);
        this.publish(number);
      }
    }, TICK_MS);
  }

  stop(): void {
    if (this.timer !== null) clearInterval(this.timer);
  }

  /** Number of publishes that have not been accepted yet. */
  get pending(): number {
    return this.waiting.size;
  }

  end(): void {
    this.over = true;
    this.stop();
    this.socket?.terminate();
  }

  private connect(): void {
    const socket = new WebSocket(`ws://${this.pick().addresses.api}/ws/v1`);
    socket.on('open', () => {
      this.socket = socket;
      for (const number of this.waiting.keys()) this.again(number);
    });
    socket.on('message', (bytes: Buffer) => this.replied(JSON.parse(bytes.toString()) as Reply));
    socket.on('error', () => {});
    socket.on('close', () => {
      this.socket = null;
      if (!this.over) setTimeout(() => this.over || this.connect(), AGAIN_MS);
    });
  }

  private publish(number: number): void {
    const text = `${this.name}-${number}`;
    this.socket?.send(
      JSON.stringify({ m: 'mesh.publish', i: number, p: { c: this.waiting.get(number), d: text, k: text } }),
    );
  }

  private again(number: number): void {
    if (!this.waiting.has(number)) return;
    this.repeated++;
    this.publish(number);
  }

  private replied({ i, E, r }: Reply): void {
    const channel = this.waiting.get(i);
    if (channel === undefined) return;
    if (E !== null || r === undefined) return void setTimeout(() => this.again(i), AGAIN_MS);
    this.waiting.delete(i);
    this.model.accept(channel, `${this.name}-${i}`, { epoch: r.ep, offset: r.o });
  }
}
