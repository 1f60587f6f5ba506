/**
 * The messages that `lumesh migrate` prints about a Centrifugo configuration. Advice tells the operator what to do, and the tests
 * follow each piece of it on a real node. A note only states a difference. Text in backticks is meant to be copied.
 */

const ADVICE = {
  cluster: () => 'lumesh nodes connect to each other; set cluster.bind, cluster.seeds and cluster.secret',
  admin: () => 'lumesh has no admin settings; open its console on the API port, and define logins in access.users',
  consumers: () => 'lumesh does not read messages from Kafka or other brokers; publish them through the API',
  tls: () => 'set servers.0.tls and api.tls',
  ping: (idleSeconds: number) => `for this interval, set servers.0.idleTimeoutSeconds to \`${idleSeconds}\``,
  nodeName: () => 'set node.id, with a different value on each node',
  shutdown: () => 'set drainSeconds',
  apiAddress: () => 'set api.bind, api.port and access.metrics',
  apiMoves: () =>
    'The server API moves to http://127.0.0.1:6789/api. If backends run on other hosts, set api.bind, which requires a user in access.users and a value for access.metrics.',
  prefix: () => 'set the listener option path, which is one prefix for all client endpoints',
  claimRegex: (claim: string) =>
    `all tokens are refused until you list the allowed values of \`${claim}\` in clients.token.requiredClaims`,
  noAudience: () =>
    "A key set also verifies the provider's tokens for other applications, so all tokens are refused until you set clients.token.audience. If yours have no audience, replace it with clients.token.issuer.",
  jwksPlaceholder: () => 'lumesh does not replace placeholders; use the URL of one key set',
  misplaced: () => 'Centrifugo 6 reads this option only in channel.without_namespace or in a namespace; move it there',
  variable: (path: string) =>
    `lumesh replaces \${NAME} in the value of ${path} with an environment variable. If the text is meant literally, write \`$\${\`.`,
  noAuthentication: () =>
    'The file has no token key or HTTP connect proxy, so the listener is bound to 127.0.0.1. Set clients.token, then servers.0.bind.',
  lostRestriction: (paths: string) =>
    `The output does not enforce ${paths}, so the listener is bound to 127.0.0.1. Replace each restriction or decide to omit it, and only then set servers.0.bind or connect a proxy.`,
  cookieOrigins: () =>
    'a proxy receives Cookie, so with "*" a page of any site could act as its visitor; list each origin in servers.0.origins',
  wildcardOrigins: () => 'patterns that lumesh does not support are left out; list each origin in servers.0.origins',
  noOrigin: () =>
    'Browsers and other clients that send an Origin header are refused until you list their origins in servers.0.origins.',
  script: (bundled: string) =>
    `To add the Lua code for the settings above, copy \`${bundled}\` and set servers.0.entry to the copy.`,
  personalChannel: (code: string) => `add \`${code}\` to the script`,
  personalChannelWithProxy: (prefix: string) =>
    `list \`${prefix}\` followed by the user ID in \`channels\`, in each connection token and each result of the connect proxy`,
  channelRegex: (code: string) =>
    `begin on_subscribe and on_publish with \`${code}\`, and replace PATTERN with an equivalent Lua pattern for the whole channel name`,
  dataFormat: (code: string) => `begin on_publish with \`${code}\`; publishes through the API are not checked`,
  privatePrefix: (code: string) => `only "$" marks a private channel in lumesh; begin on_subscribe with \`${code}\``,
  durable: () =>
    'Centrifugo kept history or maps in a database, so those history rules are durable and use storage.directory. Existing messages are not copied. To keep history only in memory, remove `durable` and `storage`.',
  bootstrap: () =>
    'storage.bootstrap is 1, which suits a single node. Before you start a cluster, set it to the number of nodes.',
  mapPresence: () => 'set presence: true in the history rule instead, and read the members with a presence call',
  mapProxy: () =>
    'map proxies are not supported, so clients cannot write; set map.clients, and check the writes in the publish proxy or in on_publish',
} satisfies Catalog;

const NOTES = {
  noConversion: () => 'no automatic conversion',
  unknownKey: () => 'not a known Centrifugo 6 key',
  invalid: (expected: string) => `expected ${expected}`,
  alwaysOn: () => 'this feature is always enabled in lumesh',
  changed: (given: number, converted: number, limit: string) =>
    `${given} becomes ${converted}, which is the ${limit} in lumesh`,
  logLevel: (given: string, level: string) =>
    `log.level ${given} becomes ${level}, which is the nearest level in lumesh.`,
  unknownLogLevel: () => 'log.level is not a level of Centrifugo, which uses info instead. The output does the same.',
  logFile: () => 'lumesh does not write log files',
  pingTiming: () => 'lumesh sends a ping at least every 25 seconds, and servers.0.idleTimeoutSeconds is the timeout',
  compressionLevel: () => 'the compression level is fixed',
  decompressedSize: () => 'servers.0.maxPayloadBytes limits the decompressed size',
  compressedPayload: () =>
    'servers.0.maxPayloadBytes limits the size of a message after decompression. Centrifugo allows 10 times message_size_limit by default.',
  sharedCompression: () => 'servers.0.compression applies to both WebSocket transports',
  grpcDisabled: () => 'the gRPC API is not enabled in the Centrifugo configuration',
  subscriptionToken: () => 'only the HMAC key, issuer and audience of an enabled section are converted',
  userLimitedSyntax: () => 'lumesh limits a channel to certain users only if "#" and commas introduce them',
  limits: (raised: string) =>
    `Centrifugo has no equivalent of ${raised}, so the output raises them. Other limits remain, such as servers.0.maxConnections and historyBytes (docs/reference/limits.md).`,
  proxyDisabled: () => 'this proxy is not enabled in the Centrifugo configuration',
  noEndpoint: () => 'the proxy has no endpoint in this file, so its requests are refused',
  grpcProxy: () => 'only HTTP proxies are supported',
  proxyForMaps: () =>
    "Unlike in Centrifugo, the publish proxy also receives clients' writes to maps, and must approve them.",
  widerForAnonymous: () => 'the rule would also apply to anonymous clients',
  readRules: () =>
    'A client can read history or presence without a subscription only if clients.subscribe allows the channel, and "$" and "#" do not exclude the client.',
  metaTtl: (seconds: number) => `history_meta_ttl becomes ${seconds} seconds for all channels.`,
  subscriptionType: () => 'only the types stream and map are supported',
  mapPageSize: () => 'the page size follows the speed of each client',
  mapTtl: () => 'a map keeps the number of changes that the size of its rule allows, whatever their age',
  mapLimits: () =>
    'Maps start empty, and each is limited by map.maxKeys and map.maxBytes (10,000 keys and 1 MiB by default).',
  outbox: (command: string, dsn: string) =>
    `The separate process \`${command}\` replaces the PostgreSQL consumer. It needs ${dsn} as a URL in LUMESH_OUTBOX_DATABASE, and an API login in LUMESH_USER (docs/outbox.md).`,
  outboxTls: () =>
    'lumesh outbox takes its TLS settings from sslmode, sslrootcert, sslcert and sslkey in the database URL',
  mapRemoval: () => 'it requires keys that expire and that are not user IDs',
  mapHasProxy: () => 'the namespace has a map proxy',
  mapClients: () =>
    'map.clients applies only to clients that are subscribed to the map, and can include those with an empty user ID.',
} satisfies Catalog;

type Catalog = Readonly<Record<string, (...details: never[]) => string>>;

export { ADVICE, NOTES };

const MESSAGES = { ...ADVICE, ...NOTES };
type Messages = typeof MESSAGES;

export interface Message {
  readonly name: keyof Messages;
  readonly text: string;
}

export function message<Name extends keyof Messages>(name: Name, ...details: Parameters<Messages[Name]>): Message {
  const format = MESSAGES[name] as (...given: typeof details) => string;
  return { name, text: format(...details) };
}
