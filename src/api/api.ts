/**
 * The API of a node, put together: one list of operations behind HTTP, the WebSocket API and gRPC, with one gate for logins,
 * roles and limits. node/build.ts creates it, hands it the mesh as a Backplane, and the scripts its Queue.
 */
import type { AccessConfig, ApiConfig } from '../config/schema.js';
import { recordDrop } from '../core/drop-reasons.js';
import type { OutputThrottle } from '../core/ports.js';
import { FairScheduler } from '../flow-control/fair-scheduler.js';
import type { InboundBudget } from '../flow-control/inbound-budget.js';
import type { SharedBudget } from '../flow-control/outbound-budget.js';
import { type AdapterHost, type AdapterListener, entranceOf } from './adapter-host.js';
import { ClientAddressResolver } from './auth/client-address.js';
import { RequestGuard, type Transport } from './auth/request-guard.js';
import type { Backplane } from './backplane.js';
import type { TakeConnection } from './grpc/listener.js';
import { GrpcApi } from './grpc/server.js';
import { type HttpAdapter, routeAdapter } from './http/adapter.js';
import type { ConnectionLimits } from './http/connection.js';
import { type Discovery, serveDiscovery } from './http/discovery.js';
import { parseErrorResponse, routeCalls, serveBy } from './http/handlers.js';
import { HttpListener } from './http/listener.js';
import { createRoutes } from './http/routes.js';
import { type Asset, routePages, serveOther } from './http/system-routes.js';
import { Operations } from './operations.js';
import type { Queue } from './queue/queue.js';
import { TlsContext } from './tls-context.js';
import { WebSocketApi } from './websocket/server.js';

export interface ApiOptions {
  readonly api: ApiConfig;
  readonly access: AccessConfig;
  readonly backplane: Backplane;
  readonly queue: Queue;
  /** Back ends that publish wait for it; without one they never do. */
  readonly outflow?: OutputThrottle;
  /** The node-wide limit of send buffers (`waitingBytes`). Without it, only the per-connection limit applies. */
  readonly outbound?: SharedBudget;
  /** Bounds requests that have not come whole; nothing does when left out. */
  readonly unfinished?: InboundBudget;
  /** The console's files; none when left out. */
  readonly asset?: Asset;
  /** What HTTP/1.1 clients may read on the gRPC port, by path; nothing when left out. */
  readonly discovery?: Discovery;
  /** Proxies whose word on a client's address is believed; nobody when left out. */
  readonly trustedProxies?: readonly string[];
  /** Ports of other protocols, let in by the API's logins; none when left out. */
  adapters?(entrance: (transport: Transport) => AdapterHost): readonly AdapterListener[];
  /** HTTP APIs of other systems on the API port; none when left out. */
  readonly httpAdapters?: readonly HttpAdapter[];
  /** Milliseconds on a monotonic clock. */
  readonly now?: () => number;
  /** Several processes share the ports (`--workers`). */
  readonly sharePort?: boolean;
}

export interface Api {
  /** Starts listening. Throws a MeshError that names the setting when a port cannot be opened. `open` may skip a secondary port. */
  listen(open?: (setting: string, listen: () => Promise<void>) => Promise<void>): Promise<void>;
  /** The ports that were bound, once listening. */
  readonly httpPort: number;
  readonly grpcPort: number;
  /** Of another protocol's adapter; 0 when there is none. */
  portOf(transport: Transport): number;
  /** As it was given, for the gauges queue_depth and queue_age_seconds. */
  readonly queue: Queue;
  /** Open connections by transport, for the gauge api_connections. */
  connections(): ReadonlyMap<string, number>;
  reloadAccess(access: AccessConfig): void;
  /** Reads the certificate files again, for new connections. Files that cannot be used change nothing, and the log says why. */
  reloadTls(): boolean;
  /** Answers readiness with 503 and asks back ends to go elsewhere; calls are answered until close. */
  drain(): void;
  /** The adapters of other protocols take no more clients. Returns those that they have, to be ended one after the other. */
  stopAdapters(): readonly { end(): void }[];
  /** Takes no more; what is under way has CLOSE_MS to be answered. */
  close(): Promise<void>;
}

const UNLIMITED: SharedBudget = { track: () => {}, gave: () => {} };

/** A publish waits two seconds for its counts. */
const CLOSE_MS = 2500;

export async function createApi(options: ApiOptions): Promise<Api> {
  const { api, access, backplane, queue } = options;
  const now = options.now ?? (() => performance.now());
  const clients = new ClientAddressResolver(options.trustedProxies ?? [], ({ ip }, header) =>
    recordDrop(backplane, 'proxy_header', { address: ip, header }),
  );
  const gate = new RequestGuard(api, access, backplane, now, clients);
  const operations = new Operations(backplane);
  const shares = new FairScheduler(now, options.outflow, options.unfinished);
  const outbound = options.outbound ?? UNLIMITED;
  const parts = { outbound, gate, operations, backplane, limits: api, shares, now };
  const sockets = new WebSocketApi({ ...parts, queue });
  const certificate = new TlsContext(api.tls);
  const listener = createListener(options, { gate, certificate, operations, sockets, shares, now });
  const discover = serveDiscovery(gate, options.discovery ?? new Map());
  const http1: TakeConnection = (socket, client) => listener.adopt(socket, client, discover);
  const grpcAdapters = (options.httpAdapters ?? []).flatMap((adapter) => adapter.grpc ?? []);
  const rpc = new GrpcApi({ ...parts, certificate, http1, adapters: grpcAdapters });
  listener.ticking.add(sockets);
  const adapters = options.adapters?.((transport) => entranceOf(gate, certificate, shares, outbound, transport)) ?? [];
  return {
    queue,
    async listen(open = (_setting, listen) => listen()) {
      await listener.listen();
      if (api.grpcEnabled) await open('api.grpcPort', () => rpc.listen(options.sharePort ?? false));
      for (const adapter of adapters)
        if (adapter.isEnabled) await open(`api.${adapter.transport}Port`, () => adapter.listen());
    },
    get httpPort() {
      return listener.port;
    },
    get grpcPort() {
      return rpc.port;
    },
    portOf: (transport) => adapters.find((adapter) => adapter.transport === transport)?.port ?? 0,
    connections: () =>
      new Map([
        ['websocket', sockets.connections],
        ['grpc', rpc.streams],
        ...adapters.map(({ transport, connections }) => [transport, connections] as const),
      ]),
    reloadAccess(changed) {
      gate.access.reload(changed);
      for (const part of [sockets, rpc, ...adapters]) part.recheck();
    },
    reloadTls() {
      try {
        certificate.reload();
        return true;
      } catch (error) {
        const reason = (error as Error).message;
        backplane.log.error('certificate not replaced', { event: 'certificate_refused', port: listener.port, reason });
        return false;
      }
    },
    drain() {
      gate.draining = true;
      sockets.drain(false);
      rpc.drain();
    },
    stopAdapters: () => adapters.flatMap((adapter) => adapter.stopListening()),
    async close() {
      gate.draining = true;
      await Promise.all([sockets, listener, rpc, ...adapters].map((part) => part.close(CLOSE_MS)));
    },
  };
}

interface ListenerParts {
  readonly gate: RequestGuard;
  readonly certificate: TlsContext;
  readonly operations: Operations;
  readonly sockets: WebSocketApi;
  readonly shares: FairScheduler;
  readonly now: () => number;
}

/** The API port with all that is served there. */
function createListener(
  { api, backplane, asset, sharePort, httpAdapters }: ApiOptions,
  parts: ListenerParts,
): HttpListener {
  const { gate, certificate, operations, sockets, shares, now } = parts;
  const routes = createRoutes();
  sockets.route(routes);
  routeCalls(routes, { gate, operations, maxBodyBytes: api.maxBodyBytes });
  routePages(routes, gate, backplane);
  for (const adapter of httpAdapters ?? []) routeAdapter(routes, gate, api.maxBodyBytes, adapter);
  return new HttpListener({
    bind: api.bind,
    port: api.port,
    certificate,
    shared: sharePort ?? false,
    clients: gate.clients,
    maxConnections: api.http.maxConnections,
    maxHeaderBytes: api.http.maxHeadBytes,
    limits: connectionLimits(api),
    shares,
    now,
    serve: serveBy(routes, gate, serveOther(asset ?? (() => null))),
    errorReply: (error) => parseErrorResponse(gate, error),
    draining: () => gate.draining,
    refused: (address) => recordDrop(backplane, 'connection_limit', { address, limit: 'api.http.maxConnections' }),
  });
}

function connectionLimits({ http, maxBodyBytes }: ApiConfig): ConnectionLimits {
  return {
    maxBodyBytes,
    keepAliveMs: http.keepAliveSeconds * 1000,
    requestMs: http.requestSeconds * 1000,
    lingerMs: http.lingerSeconds * 1000,
    lingerBytes: http.lingerBytes,
  };
}
