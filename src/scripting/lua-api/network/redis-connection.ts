/**
 * One pooled ioredis connection to a standalone server, a Sentinel primary or a cluster. It never reconnects: the pool
 * replaces a broken connection, which resolves the address again. A command is resent only if a cluster node rejected
 * it without running it (MOVED, ASK, TRYAGAIN, CLUSTERDOWN).
 */

import { isIP, type LookupFunction } from 'node:net';
import type * as IoRedis from 'ioredis';
import type { RedisConfig } from '../../../config/schema.js';
import { messageOf } from '../../../errors.js';
import { addressWatcher } from '../../../net/address-watcher.js';
import { hostResolver } from '../../../net/host-resolver.js';
import { lazyPackage } from '../../../runtime/lazy.js';
import { setIoTimeout } from '../../../runtime/timers.js';
import { sentinelConnector, serverConnector } from './redis-connectors.js';

/** ioredis is loaded on first use, because most nodes never connect to Redis. */
const ioredis = lazyPackage<typeof IoRedis>('ioredis');

const CONNECT_TIMEOUT_MS = 5000;
/** Interval for refreshing a cluster's slot map, in addition to the refresh after each MOVED. */
const SLOTS_REFRESH_MS = 10_000;
/** Maximum delay between readiness checks while a server is loading its data. */
const MAX_LOADING_RETRY_MS = 10_000;

export interface ConnectionEvents {
  ready(): void;
  /** Called when the connection has failed or closed. */
  ended(connection: RedisConnection): void;
  /** Called when the server's host name no longer resolves to the address of the connection. */
  moved(connection: RedisConnection): void;
}

/**
 * Why a command failed.
 * - `reply`: the server responded with an error.
 * - `unreachable`: the command was not sent, because there is no connection.
 * - `timeout`: the server did not respond within `timeoutSeconds`.
 * - `lost`: the connection failed, so the command may or may not have run.
 */
export class CommandFailure extends Error {
  constructor(
    readonly reason: 'reply' | 'unreachable' | 'timeout' | 'lost',
    message = '',
  ) {
    super(message);
  }
}

export class RedisConnection {
  /** Number of commands that are queued or awaiting a reply. */
  pending = 0;
  /** The most recent connection error. */
  lastError: string | null = null;
  private readonly client: IoRedis.Redis | IoRedis.Cluster;
  private readonly timeoutMs: number;
  /** The host of a standalone server. It is null for Sentinel and Cluster, which announce the addresses of their servers. */
  private readonly host: string | null;
  private readonly connected: Promise<void>;
  /** True once the connection has been established. */
  wasConnected = false;
  private closed = false;
  /** A retired connection takes no new commands and closes after its last reply. */
  private isRetired = false;

  /** Connects after `delayMs`. */
  constructor(config: RedisConfig, delayMs: number, events: ConnectionEvents) {
    this.client = clientOf(config);
    this.timeoutMs = config.timeoutSeconds * 1000;
    this.host = config.cluster.length + config.sentinels.length === 0 ? addressOf(config.addr).host : null;
    const recordError = (error: Error): void => {
      const { lastNodeError } = error as Error & { lastNodeError?: Error };
      this.lastError =
        lastNodeError?.message || messageOf(error) || (error as NodeJS.ErrnoException).code || 'unknown error';
    };
    this.client.on('error', recordError);
    this.client.on('node error', recordError);
    this.client.on('+node', (node: IoRedis.Redis) => node.once('ready', () => endHandshake(node)));
    this.client.on('end', () => events.ended(this));
    this.connected = this.connect(delayMs, config.db).then(
      () => {
        if (this.client instanceof ioredis().Redis) {
          endHandshake(this.client);
          if (this.host !== null) addressWatcher.watch(this.host, this.client.stream, () => events.moved(this));
        }
        this.wasConnected = true;
        this.lastError = null;
        events.ready();
      },
      (error: Error) => {
        this.lastError ??= error.message;
        this.close();
      },
    );
  }

  /** Sends a command once connected. Rejects with a CommandFailure. */
  async send(name: string, args: readonly Buffer[]): Promise<unknown> {
    this.pending++;
    try {
      if (!this.wasConnected) await this.connected;
      if (!this.wasConnected) throw new CommandFailure('unreachable', this.lastError ?? 'the connection was closed');
      return await this.call(name, args);
    } catch (error) {
      if (this.host !== null && (error as CommandFailure).reason === 'timeout') addressWatcher.reportFailure(this.host);
      throw error;
    } finally {
      this.pending--;
      if (this.isRetired && this.pending === 0) this.close();
    }
  }

  private call(name: string, args: readonly Buffer[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const cancelTimeout =
        this.timeoutMs > 0 ? setIoTimeout(this.timeoutMs, () => reject(new CommandFailure('timeout'))) : undefined;
      // An uppercase name bypasses ioredis's reply transformers for HGETALL and similar commands.
      this.client
        .callBuffer(name, [...args])
        .then(resolve, (error: Error) =>
          reject(new CommandFailure(error.name === 'ReplyError' ? 'reply' : 'lost', error.message)),
        )
        .finally(cancelTimeout);
    });
  }

  /** Closes the connection after its pending commands have completed. */
  retire(): void {
    this.isRetired = true;
    if (this.pending === 0) this.close();
  }

  close(): void {
    this.closed = true;
    this.client.disconnect();
  }

  private async connect(delayMs: number, db: number): Promise<void> {
    if (delayMs > 0) await new Promise<void>((resolve) => setTimeout(resolve, delayMs).unref());
    if (this.closed) throw new Error('the connection was closed');
    await new Promise<void>((resolve, reject) => {
      this.client.connect().then(resolve, reject);
      // If a cluster fails its readiness check, ioredis ends the connection but never settles that promise.
      this.client.once('end', () => reject(new Error('it is down, or one of its nodes did not respond')));
    });
    if (db === 0) return;
    // The `db` option of ioredis is not used: if its SELECT fails, the connection silently stays on database 0.
    await this.client.select(db).catch((error: Error) => {
      throw new Error(`cannot select database ${db} (lua.redis[].db): ${error.message}`);
    });
  }
}

/** The command timeout of ioredis applies only to the handshake, because it would mistake a stall of this process for one of Redis. */
function endHandshake({ options }: IoRedis.Redis): void {
  options.commandTimeout = undefined;
}

function clientOf(config: RedisConfig): IoRedis.Redis | IoRedis.Cluster {
  const { Cluster, Redis } = ioredis();
  const { username, password, timeoutSeconds, sentinels, cluster, tls } = config;
  const common: IoRedis.RedisOptions = {
    ...(username !== '' ? { username } : {}),
    ...(password !== '' ? { password } : {}),
    ...(tls ? { tls: {} } : {}),
    protocol: 2,
    // Integers arrive as JavaScript strings, which keeps 64-bit values exact. All other replies arrive as buffers.
    stringNumbers: true,
    connectTimeout: CONNECT_TIMEOUT_MS,
    maxLoadingRetryTime: MAX_LOADING_RETRY_MS,
    ...(timeoutSeconds > 0 ? { commandTimeout: timeoutSeconds * 1000 } : {}),
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
    lazyConnect: true,
    retryStrategy: () => null,
    Connector: serverConnector(ioredis()),
  };
  const endpointOf = (addr: string) => {
    const address = addressOf(addr);
    return tls ? { ...address, tls: serverNameOf(address.host) } : address;
  };
  if (cluster.length > 0) {
    return new Cluster(cluster.map(endpointOf), {
      redisOptions: common,
      // Keep host names unresolved, because certificates are verified against names.
      ...(tls ? { dnsLookup: (host, found) => found(null, host), natMap: endpointOf } : { dnsLookup: firstAddress }),
      lazyConnect: true,
      clusterRetryStrategy: () => null,
      // Do not retry after a broken connection, because the command may have run.
      retryDelayOnFailover: 0,
      slotsRefreshInterval: SLOTS_REFRESH_MS,
    });
  }
  if (sentinels.length === 0) return new Redis({ ...common, ...endpointOf(config.addr) });
  const { sentinelMaster, sentinelUsername, sentinelPassword } = config;
  return new Redis({
    ...common,
    sentinels: sentinels.map(addressOf),
    name: sentinelMaster,
    ...(tls ? { sentinelTLS: {}, enableTLSForSentinelMode: true } : {}),
    natMap: primaryOptionsOf,
    ...(sentinelUsername !== '' ? { sentinelUsername } : {}),
    ...(sentinelPassword !== '' ? { sentinelPassword } : {}),
    sentinelCommandTimeout: CONNECT_TIMEOUT_MS,
    sentinelRetryStrategy: () => null,
    // Sentinels announce a new primary immediately. The old primary keeps accepting writes for about ten more seconds.
    failoverDetector: true,
    Connector: sentinelConnector(ioredis(), (host) => (tls ? serverNameOf(host) : undefined)),
  });
}

/** The TLS option for Server Name Indication, which Node.js does not send by default. IP addresses are not valid server names. */
function serverNameOf(host: string): { servername?: string } {
  return isIP(host) === 0 ? { servername: host } : {};
}

/** The options with which ioredis connects to the primary that a Sentinel reports. */
function primaryOptionsOf(addr: string): { host: string; port: number; servername?: string; lookup: LookupFunction } {
  const address = addressOf(addr);
  return { ...address, ...serverNameOf(address.host), lookup: hostResolver.lookup };
}

const firstAddress: IoRedis.DNSLookupFunction = (host, found) => {
  hostResolver.resolveForConnection(host, { hints: 0 }).then(
    ([{ address }]) => found(null, address),
    (error) => found(error, ''),
  );
};

function addressOf(addr: string): { host: string; port: number } {
  const colon = addr.lastIndexOf(':');
  return { host: addr.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(addr.slice(colon + 1)) };
}

/** Describes the server's address for logs and error messages. */
export function describeServer({ addr, sentinels, sentinelMaster, cluster }: RedisConfig): string {
  if (cluster.length > 0) return `cluster ${cluster.join(',')}`;
  return sentinels.length > 0 ? `primary "${sentinelMaster}" of ${sentinels.join(',')}` : addr;
}
