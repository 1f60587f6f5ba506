/** The settings of the back ends' side: the API's ports, and who may use it. Part of schema.ts. */
import * as z from 'zod';
import { file, flag, integer, origin, port, SECRET_FILE, secret, serverTls, text } from './fields.js';

const apiHttp = z.strictObject({
  maxConnections: integer('HTTP connections at the same time; one more is closed.', 10000, 1, 1000000, 'connections'),
  maxHeadBytes: integer(
    'Largest head of a request: its line and headers. Beyond it: 431.',
    16384,
    1024,
    1048576,
    'bytes',
  ),
  keepAliveSeconds: integer(
    'A connection without a request for so long is closed. Longer than a proxy in front keeps it (nginx: 60 s), else the proxy writes into a closed one.',
    75,
    1,
    86400,
    's',
  ),
  requestSeconds: integer(
    'A request must have arrived within this, else 408; a body that comes at 16 KB/s may take longer.',
    30,
    1,
    3600,
    's',
  ),
  lingerSeconds: integer(
    'How long a connection is read on after its last answer, so that a client that still sends hears it.',
    5,
    0,
    600,
    's',
  ),
  lingerBytes: integer('How many bytes are read on then.', 67108864, 0, 1099511627776, 'bytes'),
});

export const api = z.strictObject({
  bind: text('Address of the HTTP, WebSocket and gRPC API.', '127.0.0.1'),
  port: port('Port of the HTTP and WebSocket API, the console, metrics and health.', 6789),
  grpcPort: port('Port of the gRPC API, and over HTTP/1.1 of discovery for clients of CONNMIX.', 6787),
  grpcEnabled: flag(
    'Whether to open `grpcPort`. If that port is not set and its default is in use, the node starts without it.',
    true,
  ),
  redisPort: port('Port of the Redis door: Redis Pub/Sub over RESP, see docs/redis.md.', 6786),
  redisEnabled: flag(
    'Whether to open `redisPort`. If that port is not set and its default is in use, the node starts without it.',
    true,
  ),
  redisCluster: flag(
    'The Redis door says that it is a Redis Cluster whose slots are all on this node, at the address by which its client reached it: for clients that are set up for one. Others may ask as well (StackExchange.Redis, rueidis), and then go by that address.',
    false,
  ),
  redisPublishToAllNodes: flag(
    'Send every Redis PUBLISH to all nodes, as Redis Cluster does, instead of only to nodes with a confirmed subscriber. Enable it for clients that do not wait for the reply to SUBSCRIBE, such as Django Channels. Traffic between nodes then grows with the number of nodes.',
    false,
  ),
  insecure: flag('Allow a non-loopback bind without users. Whoever reaches the port may then publish.', false),
  maxBodyBytes: integer('Largest request body or WebSocket API message.', 1048576, 1024, 134217728, 'bytes'),
  maxConnections: integer(
    'Connections at the same time of the WebSocket API, of gRPC and of the Redis door, each.',
    10000,
    1,
    1000000,
    'connections',
  ),
  idleTimeoutSeconds: integer(
    'A WebSocket API connection without a byte for so long is closed; pings are sent when half of it is over.',
    120,
    2,
    86400,
    's',
  ),
  grpcKeepAliveSeconds: integer(
    'A gRPC connection is pinged so often: one whose client is gone behind a silent relay ends. Lowering it finds them earlier and costs a small packet each.',
    30,
    1,
    86400,
    's',
  ),
  grpcKeepAliveTimeoutSeconds: integer(
    'A gRPC connection that does not answer such a ping within this is closed.',
    10,
    1,
    3600,
    's',
  ),
  http: apiHttp.prefault({}),
  maxBackpressureBytes: integer(
    'Bound of what waits for one back end; beyond it the back end is closed.',
    16777216,
    65536,
    1073741824,
    'bytes',
  ),
  requestsPerSecond: integer(
    'Calls per second and user (or address, without users); 0 is no limit. Beyond it: error 104 with retry-after.',
    0,
    0,
    10000000,
    'calls/s',
  ),
  maxSubscriptions: integer(
    'Channels and patterns one client of the Redis door may be subscribed to.',
    100000,
    1,
    10000000,
    'subscriptions',
  ),
  maxPatterns: integer(
    'Patterns one back end may be subscribed to on one connection, over whichever protocol, so that none takes all of cluster.maxPatterns.',
    5000,
    0,
    1000000,
    'patterns',
  ),
  connectionRequestsPerSecond: integer(
    'Calls per second on one WebSocket or gRPC stream; 0 is no limit.',
    0,
    0,
    10000000,
    'calls/s',
  ),
  hosts: z
    .array(z.string().regex(/^(\*|[A-Za-z0-9._-]+)$/, 'a host name without a port, or *'))
    .default([])
    .meta({
      doc: 'Names under which a node without users may be called, beside addresses and localhost: others could be a page that gives its own name this address (DNS rebinding). *: any.',
    }),
  origins: z.array(origin()).default([]).meta({
    doc: 'Other origins whose web pages may call the API from a browser (CORS). Empty: only the console of the node itself.',
  }),
  tracing: flag(
    'Publishes of callers that are traced (W3C `traceparent`), scripts among them, become spans for the OpenTelemetry SDK that the process was started with (docs/operations.md).',
    false,
  ),
  tls: serverTls('back ends'),
});

const user = z.strictObject({
  username: z
    .string()
    .min(1)
    .max(128)
    .regex(/^[^:\s]+$/, 'a name without white space and ":"')
    .meta({ doc: 'Name for HTTP Basic, Bearer and gRPC metadata.' }),
  password: secret('The password in plain text. Better: passwordHash.'),
  passwordFile: file(SECRET_FILE),
  passwordHash: z
    .string()
    .default('')
    .meta({ doc: 'scrypt hash of the password, as printed by `lumesh config hash`.', secret: true }),
  passwordHashFile: file(SECRET_FILE),
  roles: z
    .array(z.enum(['read', 'write']))
    .default(['read', 'write'])
    .meta({ doc: 'read: look and consume; write: publish, send, call.' }),
  host: text('Pattern of the addresses this user may come from, such as 172.16.*.* or 2001:db8:*', '*'),
});

export const access = z.strictObject({
  users: z.array(user).default([]).meta({ doc: 'Who may use the API. Empty: everybody who reaches it.', live: true }),
  metrics: z
    .enum(['open', 'users'])
    .default('open')
    .meta({ doc: 'Whether /metrics and health need a login.', live: true }),
});
