/**
 * A connection pool for one configured Redis server. Connections open on first use. They are replaced, with backoff,
 * when they break, a command times out, the server reports that it cannot serve commands, or its DNS record changes.
 * Commands fail while the server is unreachable and are never sent twice.
 */

import type { RedisConfig } from '../../../config/schema.js';
import { recordDrop } from '../../../core/monitoring/drop-reasons.js';
import type { Log, Meter } from '../../../core/ports.js';
import { exponentialBackoff } from '../../../core/util/backoff.js';
import { bufferPoolBytes } from '../../../runtime/memory.js';
import { LuaApiError } from '../module.js';
import { CommandFailure, describeServer, RedisConnection } from './redis-connection.js';

/** A Redis reply: nil, an integer, bytes, an error or a list. A list may contain errors. */
export type RedisReply = null | bigint | Buffer | LuaApiError | readonly RedisReply[];

const FIRST_RETRY_MS = 200;
const MAX_RETRY_MS = 2000;
/** WRONG_SERVER errors within this interval of each other count as consecutive. */
const CONSECUTIVE_WINDOW_MS = 10_000;
/** Limit on the total size of pending commands. */
const MAX_PENDING_BYTES = bufferPoolBytes();

/** Commands that scripts cannot use, because they change connection state and pooled connections are shared. */
const UNSHAREABLE = new Set(
  'AUTH CLIENT DISCARD EXEC HELLO MONITOR MULTI PSUBSCRIBE PUNSUBSCRIBE QUIT RESET SELECT SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE SYNC PSYNC UNSUBSCRIBE UNWATCH WATCH'.split(
    ' ',
  ),
);

/**
 * Errors from a server that cannot serve commands: it is a replica, is loading its data, or has lost its primary or
 * cluster.
 */
const WRONG_SERVER = /(^|-)(READONLY|LOADING|MASTERDOWN|CLUSTERDOWN)\b/;

export class RedisPool {
  private readonly address: string;
  private connections: RedisConnection[] = [];
  /** Replaced connections that still have pending commands. */
  private readonly retired = new Set<RedisConnection>();
  private pending = 0;
  private pendingBytes = 0;
  private closed = false;
  /** Number of consecutive failed connection attempts. */
  private failures = 0;
  /** True after the server has been logged as unreachable. */
  private isUnreachable = false;
  /** Number of consecutive WRONG_SERVER errors. */
  private wrongServerErrors = 0;
  /** The earliest time at which another WRONG_SERVER error may replace the connections. */
  private replaceAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly config: RedisConfig,
    readonly log: Log,
    readonly meter: Meter,
  ) {
    this.address = describeServer(config);
  }

  /** Sends a command (its name, then its arguments) and returns the reply. */
  async command(words: readonly Buffer[]): Promise<RedisReply> {
    const [first, ...args] = words;
    const name = first?.toString('latin1').toUpperCase() ?? '';
    if (!/^[A-Z][A-Z0-9._-]*$/.test(name)) return new LuaApiError(`"${name}" is not the name of a Redis command`);
    if (UNSHAREABLE.has(name)) {
      return new LuaApiError(
        `${name} needs a dedicated connection, but mix.redis connections are shared; use EVAL for atomic operations`,
      );
    }
    if (this.closed) return new LuaApiError('the node is shutting down');
    if (this.pending >= this.config.maxPending) {
      return this.rejectOverLimit(
        `more than ${this.config.maxPending} commands are pending for Redis "${this.config.name}" (maxPending)`,
      );
    }
    const size = words.reduce((sum, word) => sum + word.length, 0);
    if (this.pendingBytes + size > MAX_PENDING_BYTES) {
      return this.rejectOverLimit(`pending commands for Redis "${this.config.name}" exceed ${MAX_PENDING_BYTES} bytes`);
    }
    const connection = this.leastBusy();
    this.pending++;
    this.pendingBytes += size;
    try {
      return reply(await connection.send(name, args));
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      if (error.reason === 'reply' && WRONG_SERVER.test(error.message)) this.replace(connection, error.message);
      if (error.reason === 'timeout') this.onTimeout(connection);
      return new LuaApiError(this.describeFailure(error));
    } finally {
      this.pending--;
      this.pendingBytes -= size;
      if (connection.pending === 0) this.retired.delete(connection);
    }
  }

  close(): void {
    this.closed = true;
    for (const connection of [...this.connections, ...this.retired]) connection.close();
  }

  private rejectOverLimit(problem: string): LuaApiError {
    recordDrop(this, 'redis_full', { redis: this.config.name });
    return new LuaApiError(problem);
  }

  /** Returns the least busy connection, or a new one if all are busy and the pool is not full. */
  private leastBusy(): RedisConnection {
    let best: RedisConnection | undefined;
    for (const connection of this.connections)
      if (best === undefined || connection.pending < best.pending) best = connection;
    if (best !== undefined && (best.pending === 0 || this.connections.length >= this.config.poolSize)) return best;
    const connection = new RedisConnection(this.config, this.failures === 0 ? 0 : backOff(this.failures), {
      ready: () => this.onConnected(),
      ended: (connection) => this.onEnded(connection),
      moved: (connection) => this.retire(connection),
    });
    this.connections.push(connection);
    return connection;
  }

  private onConnected(): void {
    this.failures = 0;
    if (!this.isUnreachable) return;
    this.isUnreachable = false;
    this.log.info('Redis is reachable again', { name: this.config.name, addr: this.address });
  }

  private onEnded(connection: RedisConnection): void {
    this.retired.delete(connection);
    if (!this.connections.includes(connection)) return;
    this.connections = this.connections.filter((other) => other !== connection);
    if (this.closed) return;
    if (!connection.wasConnected) this.failures++;
    if (this.isUnreachable || (connection.wasConnected && this.connections.length > 0)) return;
    this.isUnreachable = true;
    const problem = connection.lastError ?? 'the connection was closed';
    this.log.warn('Redis is not reachable', { name: this.config.name, addr: this.address, problem });
  }

  /** Retires all connections after a WRONG_SERVER error, so that the next command resolves the address again. */
  private replace(connection: RedisConnection, problem: string): void {
    const now = performance.now();
    if (now < this.replaceAt || !this.connections.includes(connection)) return;
    this.wrongServerErrors = now - this.replaceAt < CONSECUTIVE_WINDOW_MS ? this.wrongServerErrors + 1 : 0;
    this.replaceAt = now + (this.wrongServerErrors === 0 ? 0 : backOff(this.wrongServerErrors));
    if (this.wrongServerErrors === 0) {
      this.log.warn('Redis server is read-only or unavailable; reconnecting', {
        name: this.config.name,
        addr: this.address,
        problem,
      });
    }
    this.retireAll();
  }

  /**
   * Retires all connections. If packets vanish, as after a failover behind a virtual address, the kernel keeps each of them for
   * about 15 minutes. A cluster is exempt: its slot map follows a failover, and reconnecting would interrupt its healthy nodes.
   */
  private onTimeout(connection: RedisConnection): void {
    if (this.config.cluster.length === 0 && this.connections.includes(connection)) this.retireAll();
  }

  private retireAll(): void {
    for (const old of this.connections) this.retire(old);
  }

  /** Removes a connection from the pool. It closes after its pending commands. */
  private retire(connection: RedisConnection): void {
    this.connections = this.connections.filter((other) => other !== connection);
    if (connection.pending > 0) this.retired.add(connection);
    connection.retire();
  }

  private describeFailure({ reason, message }: CommandFailure): string {
    const { name, timeoutSeconds, cluster } = this.config;
    const server = `Redis "${name}" at ${this.address}`;
    switch (reason) {
      case 'reply':
        return message;
      case 'timeout':
        return `${server} did not respond within ${timeoutSeconds} s`;
      case 'unreachable':
        return `${server} is not reachable: ${message}`;
      case 'lost': {
        // A cluster can also fail in other ways, such as too many redirections.
        const cause = cluster.length > 0 ? ` (${message})` : '';
        return `the connection to ${server} was lost${cause}; the command may or may not have run`;
      }
    }
  }
}

function backOff(times: number): number {
  return exponentialBackoff(times, FIRST_RETRY_MS, MAX_RETRY_MS);
}

function reply(value: unknown): RedisReply {
  if (value === null || value === undefined) return null;
  if (Buffer.isBuffer(value)) return value;
  if (typeof value === 'string' && /^-?[0-9]+$/.test(value)) return BigInt(value);
  if (typeof value === 'number' && Number.isSafeInteger(value)) return BigInt(value);
  if (Array.isArray(value)) return value.map(reply);
  if (value instanceof Error) return new LuaApiError(value.message);
  return Buffer.from(String(value), 'utf8');
}
