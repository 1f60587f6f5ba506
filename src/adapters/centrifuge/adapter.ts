/**
 * The `centrifuge` protocol: connects Centrifugo clients to the mesh. The listener owns the sockets and passes their
 * frames here, and the listener's script authorizes commands. See docs/compatibility/centrifugo.md.
 */

import type { ClientAccess } from '../../access/client-access.js';
import type { ServerConfig } from '../../config/schema.js';
import type { Message } from '../../core/message/message.js';
import { MeshError } from '../../errors.js';
import { heapBytesOf, REQUESTS_FULL, SMALL_REQUEST_BYTES } from '../../flow-control/heap-budget.js';
import { readChannelOptions } from './channel-options.js';
import { Client, type ClientDeps } from './client.js';
import { ERRORS } from './codes.js';
import { Commands } from './commands.js';
import { ConnectHandler } from './connect.js';
import type { AdapterContext } from './context.js';
import type { AdapterDeps, Socket } from './deps.js';
import { Expiry } from './expiry.js';
import { RefreshHandler } from './refresh.js';
import { SseAuthorizer } from './sse-auth.js';
import { Subscriptions } from './subscriptions.js';
import { TimerWheel } from './timer-wheel.js';
import { Tokens } from './tokens.js';
import type { ProtocolCodec } from './wire/codec.js';
import type { Method } from './wire/frames.js';
import { ONE_WAY, type Request, transportOf } from './wire/transports.js';

/** Centrifugo's default. Clients wait 10 seconds longer than this before they reconnect. */
const PING_SECONDS = 25;
const MAX_CONCURRENCY = 1024;

type HandshakeResult =
  | { readonly accept: false; readonly status: number; readonly body: string }
  | {
      readonly accept: true;
      readonly protocol?: string;
      readonly codec: ProtocolCodec;
      readonly first?: Uint8Array;
    };

export interface CentrifugeSettings extends Pick<ServerConfig, 'options' | 'idleTimeoutSeconds'> {
  readonly access: ClientAccess;
  readonly version: string;
}

export class CentrifugeAdapter {
  private readonly context: AdapterContext;
  private readonly clientDeps: ClientDeps;
  private readonly eventClients: SseAuthorizer;

  /** Throws a MeshError if an option is invalid. */
  constructor({ options, access, idleTimeoutSeconds, version }: CentrifugeSettings, deps: AdapterDeps) {
    // Ping at least twice per idle timeout, so that a responsive client never times out.
    const pingSeconds =
      idleTimeoutSeconds > 0 ? Math.min(PING_SECONDS, Math.max(1, Math.floor(idleTimeoutSeconds / 2.2))) : PING_SECONDS;
    const option = (optionName: string): string =>
      String(options.findLast(({ name }) => name === optionName)?.value ?? '');
    const channelOptions = readChannelOptions(options);
    this.context = {
      ...deps,
      tokens: new Tokens(access, deps.logins, channelOptions),
      timers: new TimerWheel(deps.clock),
      channelOptions,
      pingSeconds,
      hasRefreshProxy: option('refresh_proxy') === '' ? () => false : () => deps.script.defines('on_refresh'),
      hasSubRefreshProxy: (channel) =>
        channelOptions.hasProxy('sub_refresh', channel) && deps.script.defines('on_sub_refresh'),
      version,
      schedule: (client) => expiry.schedule(client),
    };
    this.eventClients = new SseAuthorizer(this.context);
    const subscriptions = new Subscriptions(this.context, this.context.channelOptions);
    const expiry = new Expiry(this.context, subscriptions);
    const commands = createCommandTable(this.context, subscriptions);
    this.clientDeps = {
      ...deps,
      concurrency: concurrencyOf(option('concurrency')),
      subscriptions,
      renewed: (client) => {
        expiry.schedule(client);
        client.write({ push: { refresh: subscriptions.expiryFields(client) } });
      },
      tick: (client, second) => expiry.tick(client, second),
      // The codec has validated the request against the shape of its method.
      execute: (client, { id, method, request }) => commands[method](client, id, request as never),
    };
  }

  handshake(socket: Socket, request: Request, done: (decision: HandshakeResult) => void): void {
    const { format, protocol, first, emulated = false } = transportOf(request);
    const headerBytes = heapBytesOf(request.headers);
    const reservation = this.context.budgets.requests.reserve(headerBytes < SMALL_REQUEST_BYTES ? 0 : headerBytes);
    if (reservation === null) return done({ accept: false, status: 503, body: `${REQUESTS_FULL}\n` });
    this.context.script.begin(socket);
    const client = new Client(socket, format, request.headers, this.clientDeps);
    client.headersReservation = reservation;
    client.transport = transportName(request);
    if (emulated) client.startEmulation(`${socket.id}.${this.secret()}`);
    socket.adapter = client;
    this.context.schedule(client);
    done({ accept: true, protocol, codec: format, first });
  }

  /** Authorizes a `GET /sse` request. The listener serves the stream. */
  events(...args: Parameters<SseAuthorizer['begin']>): void {
    this.eventClients.begin(...args);
  }

  /** Encodes a message for subscribers that asked for its channel and position. */
  publication(message: Message): Message | null {
    return ONE_WAY.published(message);
  }

  private secret(): string {
    const { random } = this.context;
    return Array.from({ length: 4 }, () => random.uint32().toString(36)).join('');
  }

  /**
   * Handles an unrecoverable gap in a channel. Client-side subscribers must resubscribe, and clients with a
   * server-side subscription must reconnect.
   */
  missed(channel: string, subscribers: Iterable<object>): void {
    for (const socket of [...subscribers]) {
      const client = 'adapter' in socket ? socket.adapter : null;
      if (!(client instanceof Client)) continue;
      if (client.subscriptions.get(channel)?.isPositioned !== false)
        this.clientDeps.subscriptions.interrupt(client, channel);
    }
  }

  message(socket: Socket, data: Uint8Array): void {
    (socket.adapter as Client).receive(data);
  }

  closed(socket: Socket, error: string | null): void {
    if (socket.adapter instanceof Client) socket.adapter.closed(error);
    else this.context.script.closed(socket, error);
  }

  stop(): void {
    this.context.timers.stop();
  }
}

/** Returns the last segment of the path, which is Centrifugo's name for the transport. */
function transportName({ requestUri }: Request): string {
  const [path] = requestUri.split('?', 1);
  return path.slice(path.lastIndexOf('/') + 1);
}

/** As in Centrifugo, 0 and 1 both mean one command at a time. */
function concurrencyOf(text: string): number {
  const count = Number(text);
  if (Number.isInteger(count) && count >= 0 && count <= MAX_CONCURRENCY) return Math.max(1, count);
  throw new MeshError('invalid_argument', `option concurrency: expected an integer from 0 to ${MAX_CONCURRENCY}`);
}

type CommandTable = Readonly<Record<Method, (client: Client, id: number, request: never) => void>>;

function createCommandTable(context: AdapterContext, subscriptions: Subscriptions): CommandTable {
  const connect = new ConnectHandler(context, subscriptions);
  const commands = new Commands(context, subscriptions);
  const refresh = new RefreshHandler(context, subscriptions);
  const notAvailable = (client: Client, id: number): void => client.fail(id, ERRORS.notAvailable);
  return {
    connect: (...command) => connect.begin(...command),
    subscribe: (...command) => commands.subscribe(...command),
    unsubscribe: (...command) => commands.unsubscribe(...command),
    publish: (...command) => commands.publish(...command),
    presence: (...command) => commands.presence(...command),
    presence_stats: (...command) => commands.presenceStats(...command),
    history: (...command) => commands.history(...command),
    rpc: (...command) => commands.rpc(...command),
    send: (...command) => commands.send(...command),
    refresh: (...command) => refresh.connection(...command),
    sub_refresh: (...command) => refresh.subscription(...command),
    // The protocol defines this command, but Centrifugo does not implement it either.
    ping: notAvailable,
  };
}
