/** The server commands: PING, ECHO, SELECT, TIME, INFO, CONFIG GET, SLOWLOG and COMMAND. */

import { Glob } from '../glob.js';
import { failure, Line, OK, type Reply, Verbatim } from '../resp/encoder.js';
import { modeOf, REDIS_VERSION } from './auth.js';
import type { Command, CommandClient, Respond } from './types.js';

const PONG = new Line('+', 'PONG');

function ping(client: CommandClient, [, text, ...more]: Buffer[], respond: Respond): void {
  if (more.length > 0) return respond(failure("ERR wrong number of arguments for 'ping' command"));
  // In RESP2 subscribed mode, Redis formats the reply like a push.
  if (client.protocol === 2 && client.isSubscribed) return respond(['pong', text ?? '']);
  respond(text ?? PONG);
}

const DATABASES = 16;

/** Channels are shared by all databases, as in Redis, so SELECT only validates its argument. */
function select(_: CommandClient, [, database]: Buffer[], respond: Respond): void {
  const text = database.toString();
  if (!/^(0|-?[1-9][0-9]{0,18})$/.test(text)) return respond(failure('ERR value is not an integer or out of range'));
  const index = Number(text);
  respond(index >= 0 && index < DATABASES ? OK : failure('ERR DB index is out of range'));
}

function time(_client: CommandClient, _request: Buffer[], respond: Respond): void {
  // Use the wall clock. A monotonic clock would stay wrong after a suspend or a clock adjustment.
  const now = Date.now();
  respond([String(Math.floor(now / 1000)), String((now % 1000) * 1000)]);
}

function info(client: CommandClient, [, ...requested]: Buffer[], respond: Respond): void {
  const { mesh, clients, registry, totals } = client.context;
  const sections: Readonly<Record<string, Readonly<Record<string, string | number>>>> = {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: modeOf(client),
      lumesh_version: mesh.version,
      lumesh_node: mesh.nodeId,
      process_id: process.pid,
      uptime_in_seconds: Math.floor(process.uptime()),
    },
    Clients: { connected_clients: clients.size, pubsub_clients: subscribed(clients) },
    // Reconnecting clients (ioredis) wait until `loading` is 0 before they resubscribe.
    Persistence: { loading: mesh.isJoining() ? 1 : 0, async_loading: 0 },
    Stats: {
      total_connections_received: totals.connections,
      total_commands_processed: totals.commands,
      pubsub_channels: mesh.channelCount(),
      pubsub_patterns: registry.patterns.size,
      pubsubshard_channels: registry.shards.size,
    },
    Replication: { role: 'master', connected_slaves: 0 },
    Cluster: { cluster_enabled: client.context.isCluster ? 1 : 0 },
  };
  const names = requested.map((name) => name.toString().toLowerCase());
  const all = names.length === 0 || names.some((name) => ['all', 'default', 'everything'].includes(name));
  const text = Object.entries(sections)
    .filter(([title]) => all || names.includes(title.toLowerCase()))
    .map(
      ([title, rows]) =>
        `# ${title}\r\n${Object.entries(rows)
          .map(([key, value]) => `${key}:${value}\r\n`)
          .join('')}`,
    );
  respond(new Verbatim(text.join('\r\n')));
}

function subscribed(clients: ReadonlyMap<number, CommandClient>): number {
  let count = 0;
  for (const client of clients.values()) if (client.isSubscribed) count++;
  return count;
}

/** Returns the Redis settings that clients commonly read, with the values that apply to this node. */
function settings(client: CommandClient): Readonly<Record<string, string>> {
  const { limits, maxBackpressureBytes } = client.context;
  return {
    appendonly: 'no',
    'client-output-buffer-limit': `normal ${maxBackpressureBytes} 0 0 slave 0 0 0 pubsub ${maxBackpressureBytes} 0 0`,
    // Redis's default. StackExchange.Redis refuses to select a database beyond this number.
    databases: String(DATABASES),
    maxmemory: '0',
    'notify-keyspace-events': '',
    'proto-max-bulk-len': String(limits.maxBulk),
    save: '',
    'slowlog-max-len': '0',
    timeout: '0',
  };
}

function configuration(client: CommandClient, [, subcommand, ...patterns]: Buffer[], respond: Respond): void {
  if (subcommand.toString().toLowerCase() !== 'get' || patterns.length === 0)
    return respond(failure("ERR only CONFIG GET is supported; change settings in the node's configuration file"));
  const globs = patterns.map((pattern) => new Glob(Buffer.from(pattern.toString().toLowerCase())));
  const rows = Object.entries(settings(client)).filter(([name]) =>
    globs.some((glob) => glob.matches(Buffer.from(name))),
  );
  respond(new Map(rows));
}

/** Reports an empty slow log, because monitoring agents (Datadog) treat an error as an unhealthy server. */
function slowLog(_client: CommandClient, [, subcommand]: Buffer[], respond: Respond): void {
  const replies = new Map<string, Reply>([
    ['get', []],
    ['len', 0],
    ['reset', OK],
  ]);
  respond(
    replies.get(subcommand.toString().toLowerCase()) ??
      failure('ERR unknown subcommand. SLOWLOG supports GET, LEN and RESET.'),
  );
}

function commands(client: CommandClient, [, subcommand, ...args]: Buffer[], respond: Respond): void {
  const served = client.context.commands;
  const all = [...served.values()];
  switch (subcommand?.toString().toLowerCase()) {
    case undefined:
      return respond(all.map(rowOf));
    case 'count':
      return respond(all.length);
    case 'list':
      return respond(all.map(({ name }) => name));
    case 'docs':
      return respond(new Map());
    case 'info': {
      const named = args.length === 0 ? all.map(({ name }) => name) : args.map((name) => name.toString().toLowerCase());
      return respond(
        named.map((name) => {
          const command = served.get(name);
          return command === undefined ? null : rowOf(command);
        }),
      );
    }
    default:
      respond(failure('ERR unknown subcommand. COMMAND supports COUNT, DOCS, INFO and LIST.'));
  }
}

/** Returns a COMMAND INFO entry: name, arity, flags, first key, last key and key step. */
function rowOf({ name, arity, allowedUnauthenticated, keys }: Command): Reply {
  // Cluster clients (redis-py) route commands with the pubsub flag by channel.
  const flags = [
    /publish|subscribe|pubsub/.test(name) ? 'pubsub' : '',
    allowedUnauthenticated ? 'no_auth' : '',
    'fast',
  ];
  const places = keys === undefined ? [0, 0, 0] : [1, keys === 'all' ? -1 : 1, 1];
  const flagLines = flags.filter((flag) => flag !== '').map((flag) => new Line('+', flag));
  return [name, arity, flagLines, ...places, [], [], [], []];
}

export const SERVER: readonly Command[] = [
  { name: 'ping', arity: -1, role: null, allowedWhileSubscribed: true, run: ping },
  { name: 'echo', arity: 2, role: null, run: (_, [, text], respond) => respond(text) },
  { name: 'select', arity: 2, role: null, run: select },
  { name: 'time', arity: 1, role: null, run: time },
  { name: 'info', arity: -1, role: null, run: info },
  { name: 'config', arity: -2, role: 'read', run: configuration },
  { name: 'slowlog', arity: -2, role: null, run: slowLog },
  { name: 'command', arity: -1, role: null, run: commands },
];
