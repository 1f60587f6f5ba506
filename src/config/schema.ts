/**
 * Every setting of a node: type, default, bounds, unit and doc, in the shape of the YAML file. The one place where a setting
 * is declared; `lumesh config print`, docs/configuration.md and the error texts are made from it. Rules that look at more
 * than one setting are in cross-validation.ts, reading the sources in load.ts.
 */
import * as z from 'zod';
import { access, api } from './api-schema.js';
import { clients } from './clients-schema.js';
import {
  file,
  flag,
  hostPort,
  integer,
  liveFile,
  origin,
  port,
  SECRET_FILE,
  secret,
  serverTls,
  text,
} from './fields.js';
import { history, historyBytes, historyMetaTtlSeconds } from './history-schema.js';
import { idempotency } from './idempotency-schema.js';
import { presence } from './presence-schema.js';

const cluster = z.strictObject({
  name: text('Nodes of another name are refused.', 'lumesh'),
  secret: secret(
    'Shared secret of all nodes. Required when `bind` is not loopback, unless mutual TLS is set. A new one holds for links that are opened from then on.',
    true,
  ),
  secretFile: liveFile(SECRET_FILE),
  previousSecret: secret(
    'Accepted as well, while `secret` is being changed from node to node (docs/security.md). Empty: none.',
    true,
  ),
  previousSecretFile: liveFile(`${SECRET_FILE} An empty file: none.`),
  bind: text('Address on which peers are awaited.', '127.0.0.1'),
  port: port('Port on which peers are awaited.', 6788),
  advertise: text(
    'host:port that peers use, IPv6 in brackets. Empty: `bind`, or this host’s first address of that family when it is 0.0.0.0 or ::.',
    '',
  ),
  seeds: z.array(hostPort()).default([]).meta({
    doc: 'Nodes to join through, as host:port; without a port, `cluster.port` is used. A name is resolved repeatedly to all its addresses. Empty: start a new cluster.',
  }),
  beginAlone: z.enum(['auto', 'always', 'never']).default('auto').meta({
    doc: 'When a node with seeds may begin a mesh by itself. auto: when every seed was resolved, and refused the connection or is the node itself. always, for the first node of a cold start: also when seeds cannot be resolved or do not answer for 10 s. never: only together with another node.',
  }),
  profile: z.enum(['local', 'lan', 'wan']).default('lan').meta({
    doc: 'Timings of failure detection: local finds a silent host within 3 s, lan within 10 s, wan tolerates slow links. With each of them a publish waits 2 s for its counts; a node that has not answered by then is named as unconfirmed.',
  }),
  ring: z
    .strictObject({
      replicateAllUpTo: integer(
        'Up to so many members, every node knows all interest and a publish takes one hop. Raising it costs memory and traffic on every node, lowering it a look-up on cold channels. The same on all nodes.',
        8,
        0,
        1024,
        'members',
      ),
      replicas: integer(
        'Owners of a channel above that size. Every owner must acknowledge a subscribe. The same on all nodes.',
        3,
        1,
        16,
        'nodes',
      ),
    })
    .prefault({}),
  queueBytes: integer(
    'Bound of what waits for one peer; beyond it messages to that peer are refused, counted, and it is told.',
    16777216,
    65536,
    1073741824,
    'bytes',
  ),
  maxFrameBytes: integer(
    'Largest frame between two nodes; must be over every maxPayloadBytes and maxBodyBytes. The same on all nodes.',
    16777216,
    65536,
    1073741824,
    'bytes',
  ),
  queueFrames: integer('Bound of the number of frames that wait for one peer.', 65536, 256, 16777216, 'frames'),
  maxPatterns: integer(
    'Patterns that may have a subscriber on this node; one more is refused. Every node keeps those of all nodes: raising it costs memory and, for patterns that begin alike, time of every publish.',
    10000,
    0,
    1000000,
    'patterns',
  ),
  tls: z
    .strictObject({
      cert: file('PEM file of this node’s certificate for mutual TLS between peers. Empty: no TLS.'),
      key: file('PEM file of the private key of `cert`.'),
      ca: file('PEM file of the authority that signed all nodes’ certificates.'),
    })
    .prefault({}),
});

const option = z.strictObject({
  name: z.string().min(1).meta({ doc: 'Name for mix.server.option.' }),
  value: z.union([z.string(), z.number(), z.boolean()]).meta({ doc: 'What mix.server.option(name) returns.' }),
  valueFile: z.string().optional().meta({
    doc: 'A file that holds the value, for keys of tokens and other secrets; blank lines around it are ignored. Instead of `value`.',
  }),
});

const server = z.strictObject({
  port: port('Port of the clients.', 6790),
  bind: text('Address of the clients’ port.', '0.0.0.0'),
  protocol: z
    .enum(['websocket', 'socket', 'centrifuge'])
    .default('websocket')
    .meta({
      doc: 'websocket; tcp (formerly socket, which is also accepted): raw TCP with a protocol written in Lua; centrifuge: for clients of Centrifugo (docs/centrifugo.md).',
      shownAs: { socket: 'tcp' },
    }),
  entry: text(
    'Lua file with the callbacks, relative to the configuration file’s folder. Empty: the one that ships for the protocol, lua/entry.websocket.lua and so on.',
    '',
  ),
  options: z
    .array(option)
    .default([{ name: 'path', value: '/' }])
    .meta({ doc: 'Read by mix.server.option; `path` is the URL path served.' }),
  idleTimeoutSeconds: integer(
    'No byte from the client for so long closes it; pings are answered, and sent when half of it is over. 0: never, and a WebSocket client that was closed keeps its socket until it closes its side, too. Slow is not silent: see minBytesPerSecond.',
    60,
    0,
    86400,
    's',
  ),
  minBytesPerSecond: integer(
    'A client that is slower is taken for silent: the idle timeout is longer by the time in which what it was sent can be read at this rate, and from 8 s on at least half of it and the time in which its largest message can be sent. Lowering it keeps lost clients longer.',
    8192,
    1,
    1073741824,
    'bytes/s',
  ),
  maxPayloadBytes: integer(
    'Largest message of a client; a larger one closes it with 1009.',
    65536,
    16,
    134217728,
    'bytes',
  ),
  maxBackpressureBytes: integer(
    'Bound of what waits for one client. Raising it costs memory, lowering it loses slow clients earlier.',
    1048576,
    1024,
    1073741824,
    'bytes',
  ),
  onSlow: z
    .enum(['close', 'drop'])
    .default('close')
    .meta({ doc: 'A client over its bound is closed with 1013, or its messages are dropped and counted.' }),
  maxConnections: integer('Connections at the same time; one more is refused.', 100000, 1, 10000000, 'connections'),
  maxSubscriptions: integer(
    'Channels and patterns one connection may be subscribed to.',
    10000,
    1,
    10000000,
    'subscriptions',
  ),
  maxPatterns: integer(
    'Patterns among them, so that no connection takes all of cluster.maxPatterns.',
    1000,
    0,
    1000000,
    'patterns',
  ),
  origins: z.array(origin()).default([]).meta({
    doc: 'Origins whose web pages may connect to a websocket server; a request without an Origin is no web page’s and may. Empty: all. Set it where cookies are the login.',
  }),
  maxHeaderBytes: integer(
    'Largest head of an upgrade request, all headers together; a larger one is answered 431, or closed. uWebSockets.js has one bound for the whole process: the largest of all servers.',
    16384,
    1024,
    1048576,
    'bytes',
  ),
  tls: serverTls('clients'),
});

const addresses = (doc: string) => z.array(hostPort()).default([]).meta({ doc });

const redis = z.strictObject({
  name: z.string().min(1).default('default').meta({ doc: 'Name for mix.redis.connection.' }),
  addr: hostPort()
    .default('localhost:6379')
    .meta({ doc: 'host:port of the Redis server. Not used where sentinels or cluster are set.' }),
  sentinels: addresses('host:port of Redis Sentinels: they are asked for the primary at every connection.'),
  sentinelMaster: text('Name by which the sentinels know the primary.', 'mymaster'),
  sentinelUsername: text('User of the sentinels’ ACLs.', ''),
  sentinelPassword: secret('Password of the sentinels.', true),
  sentinelPasswordFile: liveFile(SECRET_FILE),
  cluster: addresses('host:port of some nodes of a Redis Cluster; the others are found through them.'),
  username: text('User of Redis ACLs.', ''),
  password: secret('Password of the Redis user. A new one holds for connections that are opened from then on.', true),
  passwordFile: liveFile(SECRET_FILE),
  tls: flag(
    'Speak TLS, with sentinels too. Who signed the server’s certificate must be trusted, see docs/security.md.',
    false,
  ),
  db: integer('Database number; a cluster has 0 only.', 0, 0, 65535),
  poolSize: integer('Connections kept open; of a cluster, to each of its nodes.', 4, 1, 1024, 'connections'),
  timeoutSeconds: integer(
    'A command without an answer for so long fails; longer than any blocking command that scripts use. 0: never.',
    30,
    0,
    86400,
    's',
  ),
  maxPending: integer('Commands that may wait for an answer; one more fails at once.', 10000, 1, 10000000, 'commands'),
});

const http = z.strictObject({
  connections: integer('Connections kept to one origin.', 64, 1, 10000, 'connections'),
  maxPending: integer('Requests of one VM under way or waiting; one more fails at once.', 1000, 1, 1000000, 'requests'),
  maxResponseBytes: integer('Largest body of a response; a larger one fails.', 4194304, 1024, 268435456, 'bytes'),
});

const lua = z.strictObject({
  dialect: z.enum(['connmix', 'lua54']).default('connmix').meta({
    doc: 'connmix: scripts of CONNMIX run as they are (JSON null is nil, whole floats are written without ".0", "%d" cuts fractions off, names of Lua 5.1). lua54: plain Lua 5.4, JSON null in tables is mix.null.',
  }),
  cpuLimitMs: integer('A callback that runs so long without waiting is stopped.', 1000, 1, 600000, 'ms'),
  memoryLimitMb: integer('Memory of one VM; a callback that takes it further is stopped.', 256, 4, 2048, 'MB'),
  reloadSeconds: z
    .number()
    .min(0)
    .max(3600)
    .default(2)
    .meta({ doc: 'Changed scripts are noticed within so long; 0: never.', unit: 's' }),
  pendingMessages: integer(
    'Messages of one connection that may queue while its callback waits; beyond it reading from that client pauses.',
    1000,
    1,
    1000000,
    'messages',
  ),
  waitingCallbacks: integer(
    'Callbacks that may wait at once in one VM; one more fails with an error.',
    100000,
    1,
    10000000,
    'callbacks',
  ),
  farewellSeconds: z.number().min(0).max(600).default(5).meta({
    doc: 'When the node leaves and its clients are closed, their callbacks may go on waiting for so long: an on_close that asks Redis or a back end. What has not ended then is given up, and the log says so.',
    unit: 's',
  }),
  contextBytes: integer(
    'What the context of one connection may keep; beyond it setting is an error. All connections of a server share memoryLimitMb.',
    65536,
    256,
    1073741824,
    'bytes',
  ),
  queue: z
    .strictObject({
      maxBytes: integer(
        'What all topics of mix.queue keep together, values that consumers did not acknowledge included; beyond it a push is an error.',
        67108864,
        65536,
        17179869184,
        'bytes',
      ),
      topicSize: integer('Values one topic of mix.queue keeps.', 2000, 1, 10000000, 'values'),
      maxTopics: integer('Topics of mix.queue on this node.', 100, 1, 1000000, 'topics'),
    })
    .prefault({}),
  redis: z.array(redis).default([]).meta({ doc: 'Redis servers for mix.redis.' }),
  http: http.prefault({}),
});

/** The whole configuration of a node. */
export const schema = z.strictObject({
  node: z
    .strictObject({
      id: z
        .string()
        .max(128)
        .regex(/^[^\s\p{Control}\p{Surrogate}]*$/u, 'a name without white space and control characters')
        .default('')
        .meta({
          doc: 'Name of the node, stable across restarts. Empty: host name and port, or a random part where the port is 0.',
        }),
    })
    .prefault({}),
  cluster: cluster.prefault({}),
  api: api.prefault({}),
  access: access.prefault({}),
  clients,
  servers: z
    .array(server)
    .default(() => [server.parse({}), server.parse({ port: 6791, protocol: 'centrifuge' })])
    .meta({ doc: 'Ports for clients, each with its own script.' }),
  history,
  historyBytes,
  historyMetaTtlSeconds,
  presence: presence.prefault({}),
  idempotency: idempotency.prefault({}),
  waitingBytes: integer(
    'Memory for what waits for all clients of a node together; beyond it those for whom most waits are cut off, regardless of slowConsumerPolicy. And as much again for what clients and back ends have sent of requests and messages that are not whole, or that scripts do not take; beyond it those that began first are refused. 0: a quarter of the memory that the process may use.',
    0,
    0,
    1_099_511_627_776,
    'bytes',
  ),
  lua: lua.prefault({}),
  drainSeconds: z
    .number()
    .min(0)
    .max(3600)
    .default(10)
    .meta({ doc: 'Time over which clients are closed when the node leaves.', unit: 's', live: true }),
  acceptWhileDrainingSeconds: z.number().min(0).max(3600).default(0).meta({
    doc: 'How long a node that is told to leave still takes new clients, after readiness turned to 503 and before drainSeconds begin: as long as load balancers take to notice. 0 where nobody is in front.',
    unit: 's',
    live: true,
  }),
  trustedProxies: z.array(z.string()).default([]).meta({
    doc: 'Addresses, or networks such as 10.0.0.0/8, of proxies in front of this node. X-Forwarded-For (else Forwarded) and the PROXY protocol give a client’s address when they come from one of these; from others they are ignored.',
  }),
  logging: z
    .strictObject({
      level: z
        .enum(['debug', 'info', 'warn', 'error'])
        .default('info')
        .meta({ doc: 'Lines below it are not written.', live: true }),
      format: z
        .enum(['auto', 'json', 'pretty'])
        .default('auto')
        .meta({ doc: 'json for machines, pretty for people. auto: pretty on a terminal, else json.', live: true }),
      events: integer(
        'Events kept in memory for `/v1/events` and the console; the oldest go first.',
        1000,
        0,
        100000,
        'events',
      ),
    })
    .prefault({}),
});

/** All settings with their values: docs/configuration.md. */
export type Config = z.infer<typeof schema>;
export type ApiConfig = Config['api'];
export type AccessConfig = Config['access'];
export type ServerConfig = Config['servers'][number];
export type LuaConfig = Config['lua'];
export type RedisConfig = LuaConfig['redis'][number];
export type HttpClientConfig = LuaConfig['http'];
