/** Sends the publishes for one `ws://` address over a WebSocket whenever one is ready, and everything else over HTTP. */
import type { Exchange, HeaderValues, Post } from '../exchange.js';
import { createPost, type Fetch } from '../http.js';
import { Connection, type Ending, elapsedSince } from './connection.js';
import type { Link } from './link.js';
import { findOpener } from './runtimes.js';

/** A longer message would delay the calls behind it. */
const MAX_CHARACTERS = 16 * 1024;
/** A node cannot read the ID of a message that is nested too deeply. Its limit is above this one. */
const MAX_DEPTH = 900;
/** A socket is replaced after half to all of this time, so that a load balancer can choose a new or restarted node. */
const MAX_AGE_MS = 30_000;
const FIRST_BACKOFF_MS = 500;
const MAX_BACKOFF_MS = 10_000;
/** With the backoff, this many handshakes take about a minute, which is longer than a node usually drains. */
const FAILURES_BEFORE_WARNING = 12;

const withJitter = (ms: number): number => ms * (0.5 + Math.random() / 2);

/** `url` is the HTTP form of the address. The returned function hides the credentials from code that logs the client. */
export function createSocketPost(url: string, headers: HeaderValues, customFetch: Fetch | undefined): Post {
  const advice = 'use an http:// or https:// address instead';
  if (customFetch) throw new TypeError(`a ws:// or wss:// address cannot use the option "fetch"; ${advice}`);
  const open = findOpener();
  if (open === null)
    throw new TypeError(`a ws:// or wss:// address needs the WebSocket of Node.js 26, Deno 2.6 or Bun; ${advice}`);
  const { 'content-type': _, ...login } = headers;
  const publisher = new SocketPublisher(url, () => open(new URL(`${url}/ws/v2?calls=independent`), login));
  const post = createPost(url, headers, undefined);
  return (path, body, attempt) => {
    const overHttp = (): Exchange => post(path, body, attempt);
    // The socket always reaches the same node, while a load balancer can send a retry over HTTP to another one.
    const usesSocket = path === '/v2/publish' && !attempt.isRetry && fitsSocket(body);
    return usesSocket ? publisher.publish(body, overHttp) : overHttp();
  };
}

function fitsSocket(json: string): boolean {
  if (json.length > MAX_CHARACTERS || !json.startsWith('{')) return false;
  if (json.length <= 2 * MAX_DEPTH) return true;
  let depth = 0;
  for (const bracket of json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[^"[\]{}]+/g, '')) {
    depth += bracket === '[' || bracket === '{' ? 1 : -1;
    if (depth > MAX_DEPTH) return false;
  }
  return true;
}

class SocketPublisher {
  private current: Connection | undefined;
  /** Replaces `current` once it is open. The old connection finishes its calls, and closes when it is idle. */
  private next: Connection | undefined;
  private attemptedAt = -Infinity;
  /** The minimum time between two handshakes. */
  private backoffMs = 0;
  private failures = 0;
  private maxAgeMs = 0;
  /** The consecutive handshakes that have failed although HTTP worked. */
  private upgradeFailures = 0;
  private hasWarned = false;

  constructor(
    private readonly url: string,
    private readonly openLink: () => Link,
  ) {}

  publish(params: string, overHttp: () => Exchange): Exchange {
    if (this.next?.state === 'open') {
      this.current = this.next;
      this.next = undefined;
      this.failures = 0;
    }
    if (this.current?.isDead) this.current = undefined;
    const exchange = this.current?.publish(params, overHttp) ?? overHttp();
    const intervalMs = this.current ? this.maxAgeMs : this.backoffMs;
    if (this.next === undefined && elapsedSince(this.attemptedAt) >= intervalMs) this.connect(exchange);
    return exchange;
  }

  /** `trigger` is the call that starts at the same time. If it fails too, the problem is not the upgrade. */
  private connect(trigger: Exchange): void {
    this.attemptedAt = Date.now();
    this.maxAgeMs = withJitter(MAX_AGE_MS);
    const onFailure = (refusalStatus?: number): void => {
      this.backoffMs = withJitter(Math.min(FIRST_BACKOFF_MS * 2 ** ++this.failures, MAX_BACKOFF_MS));
      if (this.current) return;
      trigger.response.then(
        ({ status }) => status === 200 && this.reportFailure(refusalStatus),
        () => {},
      );
    };
    this.backoffMs = FIRST_BACKOFF_MS;
    let link: Link;
    try {
      link = this.openLink();
    } catch {
      // Deno throws if it lacks a permission, and a replacement for the global WebSocket may refuse the options.
      return onFailure();
    }
    const connection = new Connection(link, (ending: Ending) => {
      if (this.next === connection) this.next = undefined;
      if (ending === 'failed') onFailure(link.refusalStatus?.());
      else this.upgradeFailures = 0;
    });
    this.next = connection;
  }

  /** Warns once, unless a restart can explain the failure: a draining node serves requests, but refuses upgrades with 503. */
  private reportFailure(refusalStatus: number | undefined): void {
    this.upgradeFailures++;
    const mayBeRestart = refusalStatus === undefined || refusalStatus >= 500;
    if (this.hasWarned || (mayBeRestart && this.upgradeFailures < FAILURES_BEFORE_WARNING)) return;
    this.hasWarned = true;
    console.warn(
      `lumesh-client: publishes use HTTP until a WebSocket to ${this.url.replace(/^http/, 'ws')}/ws/v2 can be opened; check that each proxy forwards the Upgrade header, and that the node is neither overloaded nor at api.maxConnections`,
    );
  }
}
