/** Subscribers (on the client port) and publishers (on the WebSocket API) that record their activity in an Audit. */
import { WebSocket } from 'ws';
import type { Audit, Subscription } from '../../processes/audit.js';
import type { NodeProcess } from '../../processes/process.js';

/**
 * Publish rate of one publisher: high enough that every fault hits publishes in flight, and low enough for a shared
 * machine.
 */
const PER_SECOND = 100;
/** The publishes of one tick share the frames between nodes, so each one takes less CPU time. */
const TICK_MS = 40;
const PONG = '{"op":"pong"}';
const PING_MS = 50;
/** The close code of a graceful shutdown. The node sends all pending messages before it. */
const RESTART = 1012;
/** The close code for a client that has missed messages. */
export const MISSED = 1013;

/**
 * Holds one subscription through the default script and records every message. It pings its node regularly, so that the
 * audit knows until when messages were due to it.
 */
export class Listener {
  /** Resolves with the close code. */
  readonly closed: Promise<number>;

  private constructor(
    private readonly audit: Audit,
    private readonly socket: WebSocket,
    private readonly subscription: Subscription,
    private readonly pongs: (() => void)[],
  ) {
    const pingTimer = setInterval(() => {
      if (pongs.length === 0) this.ping();
    }, PING_MS);
    this.closed = new Promise((resolve) =>
      socket.on('close', (code) => {
        clearInterval(pingTimer);
        resolve(code);
      }),
    );
  }

  static async open(audit: Audit, node: NodeProcess, channel: string, name: string): Promise<Listener> {
    const socket = new WebSocket(`ws://${node.addresses.clients[0]}/`);
    let subscription: Subscription | null = null;
    const early: string[] = [];
    const pongs: (() => void)[] = [];
    const acknowledged = new Promise<void>((resolve, reject) => {
      socket.on('open', () => socket.send(JSON.stringify({ op: 'subscribe', channel })));
      socket.on('error', reject);
      socket.on('close', (code) => {
        if (subscription !== null) audit.ended(subscription, code !== RESTART && !node.isRunning);
        const isExpected = code === RESTART || (code === MISSED && node.gaps().length > 0);
        if (!isExpected && node.isRunning) audit.anomalies.push(`${name} was closed with ${code}`);
        reject(new Error(`${name} was closed with ${code} before its subscribe was answered`));
      });
      socket.on('message', (bytes: Buffer) => {
        const text = bytes.toString();
        if (text === PONG) return pongs.shift()?.();
        if (subscription !== null) return audit.received(subscription, text);
        if (!text.startsWith('{')) return void early.push(text);
        const answer = JSON.parse(text) as { success?: boolean };
        if (!answer.success) return reject(new Error(`${name}: ${text}`));
        subscription = audit.subscribed(name, node.id, channel);
        for (const message of early) audit.received(subscription, message);
        resolve();
      });
    });
    await acknowledged;
    return new Listener(audit, socket, subscription as unknown as Subscription, pongs);
  }

  /** Resolves when all messages that the node had sent before this call have arrived, or when the connection closes. */
  async caughtUp(): Promise<void> {
    await Promise.race([new Promise<void>((resolve) => this.ping(resolve)), this.closed]);
  }

  private ping(answered: () => void = () => {}): void {
    const sentAt = this.audit.tick;
    this.pongs.push(() => {
      this.audit.markAlive(this.subscription, sentAt);
      answered();
    });
    if (this.socket.readyState === WebSocket.OPEN) this.socket.send('{"op":"ping"}');
  }

  close(): Promise<number> {
    this.socket.close();
    return this.closed;
  }
}

interface Reply {
  readonly i: number;
  readonly E: { readonly m: string } | null;
  readonly r?: { readonly s: number; readonly f: number; readonly u?: readonly string[] };
}

/** Publishes numbered messages at a steady rate and records their results. */
export class Publisher {
  private socket: WebSocket | null = null;
  private connectedTo: NodeProcess | null = null;
  private timer: NodeJS.Timeout | null = null;
  private readonly waiting = new Set<number>();
  private due = 0;
  private lastAt = 0;

  constructor(
    private readonly audit: Audit,
    readonly name: string,
    private readonly channel: string,
  ) {}

  async connect(node: NodeProcess): Promise<void> {
    const socket = new WebSocket(`ws://${node.addresses.api}/ws/v1`);
    await new Promise<void>((resolve, reject) => {
      socket.once('open', () => resolve());
      socket.once('error', reject);
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      if (this.socket === socket) this.lost(node);
    });
    socket.on('message', (bytes: Buffer) => this.replied(JSON.parse(bytes.toString()) as Reply));
    this.socket = socket;
    this.connectedTo = node;
  }

  /** The node that this publisher is connected to. */
  get node(): NodeProcess | null {
    return this.connectedTo;
  }

  /** Waits for pending results and continues on another node, as a backend would before a planned restart. */
  async moveTo(node: NodeProcess): Promise<void> {
    await this.stop();
    this.close();
    await this.connect(node);
    this.begin();
  }

  private publish(node: NodeProcess): void {
    const { text, number } = this.audit.publish(this.name, node.id, this.channel);
    this.waiting.add(number);
    this.socket?.send(JSON.stringify({ m: 'mesh.publish', i: number, p: { c: this.channel, d: text } }));
  }

  /** Publishes at a steady rate until `stop` is called. */
  begin(): void {
    this.lastAt = Date.now();
    this.timer = setInterval(() => {
      const now = Date.now();
      this.due += ((now - this.lastAt) * PER_SECOND) / 1000;
      this.lastAt = now;
      const node = this.connectedTo;
      // Do not publish to a node that has been signaled to exit.
      for (; this.due >= 1; this.due--) if (node?.isRunning) this.publish(node);
    }, TICK_MS);
  }

  /** Stops publishing and waits for all pending results. */
  async stop(): Promise<void> {
    if (this.timer !== null) clearInterval(this.timer);
    this.timer = null;
    while (this.waiting.size > 0) await new Promise<void>((resolve) => this.onReply.push(resolve));
  }

  close(): void {
    this.socket?.close();
  }

  /** Handles a disconnect. Pending publishes count as lost only if the node was killed. */
  private lost(node: NodeProcess): void {
    if (this.timer !== null) clearInterval(this.timer);
    this.timer = null;
    if (!node.isRunning) for (const number of this.waiting) this.audit.finished(this.name, number, 'lost');
    this.waiting.clear();
    for (const resolve of this.onReply.splice(0)) resolve();
  }

  private onReply: (() => void)[] = [];

  private replied({ i, E, r }: Reply): void {
    const refused = E !== null || r === undefined;
    this.audit.finished(this.name, i, refused ? 'refused' : { success: r.s, fail: r.f, unconfirmed: r.u ?? [] });
    this.waiting.delete(i);
    for (const resolve of this.onReply.splice(0)) resolve();
  }
}
