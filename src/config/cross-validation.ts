/** Rules that look at more than one setting. Each names the setting to change and says what to set. */
import { validateProxy } from '../net/trusted-proxies.js';
import { nearest } from './errors.js';
import { HOST_PORT } from './fields.js';
import type { Config } from './schema.js';

export interface ConfigViolation {
  readonly path: string;
  readonly text: string;
}

/** Every broken rule of a configuration that fits the schema. */
export function crossValidate(config: Config): ConfigViolation[] {
  const broken: ConfigViolation[] = [];
  const say = (path: string, text: string) => broken.push({ path, text });
  peers(config, say);
  backEnds(config, say);
  clients(config, say);
  frames(config, say);
  ports(config, say);
  histories(config, say);
  proxies(config, say);
  pemFiles(config, say);
  return broken;
}

/** A pattern that an earlier one of the list has taken everything from is a mistake. */
function histories({ history }: Config, say: Say): void {
  const before: string[] = [];
  history.forEach(({ channels }, i) => {
    channels.forEach((pattern, j) => {
      const taken = before.find((one) => covers(one, pattern));
      if (taken !== undefined)
        say(`history.${i}.channels.${j}`, `no channel is left for "${pattern}": "${taken}" comes before it`);
    });
    before.push(...channels);
  });
}

/** Every channel of `other` is one of `pattern`: its stars are within stars. */
function covers(pattern: string, other: string): boolean {
  const parts = pattern.split(/\*+/).map((part) => part.replace(/[\\^$.+?()[\]{}|/]/g, String.raw`\$&`));
  return new RegExp(`^${parts.join('.*')}$`, 'u').test(other);
}

type Say = (path: string, text: string) => void;

/** True for addresses that only this machine reaches. */
export function isLoopback(address: string): boolean {
  return address === 'localhost' || address === '::1' || /^127(\.[0-9]{1,3}){3}$/.test(address);
}

function peers({ cluster }: Config, say: Say): void {
  const { cert, key, ca } = cluster.tls;
  const tls = [cert, key, ca].filter((file) => file !== '').length;
  if (tls !== 0 && tls !== 3) say('cluster.tls', 'mutual TLS needs all of cert, key and ca');
  if (!isLoopback(cluster.bind) && cluster.secret === '' && tls !== 3) {
    say(
      'cluster.secret',
      `"${cluster.bind}" is reachable from other machines: set cluster.secret (or secretFile), or cluster.tls`,
    );
  }
  if (cluster.previousSecret !== '' && cluster.secret === '') {
    say('cluster.previousSecret', 'goes with the new one: set cluster.secret (or secretFile), too');
  }
  if (cluster.advertise !== '' && !HOST_PORT.test(cluster.advertise)) {
    say('cluster.advertise', `"${cluster.advertise}" is not host:port`);
  }
}

function backEnds({ api, access }: Config, say: Say): void {
  tlsPair('api.tls', api.tls, say);
  if (!isLoopback(api.bind) && access.users.length === 0 && !api.insecure) {
    say(
      'api.bind',
      `"${api.bind}" lets everybody publish: set access.users, or api.insecure: true where the network is trusted`,
    );
  }
  const names = new Set<string>();
  access.users.forEach((user, i) => {
    if (names.has(user.username)) say(`access.users.${i}.username`, `"${user.username}" is there twice`);
    names.add(user.username);
    const given = [user.password, user.passwordHash].filter((secret) => secret !== '').length;
    if (given !== 1) say(`access.users.${i}`, `"${user.username}" needs either password or passwordHash`);
  });
}

/** Options of a server that name the key of its clients' tokens. */
const TOKEN_KEYS = ['token_hmac_secret', 'token_rsa_public_key', 'token_ecdsa_public_key'] as const;

/** Other names are the scripts' own; but one that is nearly a key's leaves the server without that key, open to everybody. */
function tokenKeys(options: Config['servers'][number]['options'], at: string, say: Say): void {
  const known: readonly string[] = TOKEN_KEYS;
  if (options.some(({ name }) => known.includes(name))) return;
  options.forEach(({ name }, i) => {
    const meant = /^token_.*(?<!_file)$/.test(name) ? nearest(name, TOKEN_KEYS) : null;
    if (meant !== null) say(`${at}.options.${i}.name`, `"${name}" is no key of tokens; did you mean "${meant}"?`);
  });
}

function clients({ servers, lua }: Config, say: Say): void {
  servers.forEach((server, i) => {
    tlsPair(`servers.${i}.tls`, server.tls, say);
    if (server.protocol === 'socket' && server.origins.length > 0)
      say(
        `servers.${i}.origins`,
        'is not enforced with protocol socket; remove it and check the Origin header in the script',
      );
    tokenKeys(server.options, `servers.${i}`, say);
    if (server.maxBackpressureBytes < server.maxPayloadBytes) {
      say(
        `servers.${i}.maxBackpressureBytes`,
        `must be at least maxPayloadBytes (${server.maxPayloadBytes}), or its largest message could never be sent`,
      );
    }
    server.options.forEach(({ value }, at) => {
      if (Number.isInteger(value) && !Number.isSafeInteger(value))
        say(`servers.${i}.options.${at}.value`, 'a number this long loses digits: put it into quotes');
    });
    const path = server.options.find((option) => option.name === 'path')?.value;
    if (path !== undefined && !String(path).startsWith('/'))
      say(`servers.${i}.options`, `the option "path" must start with "/": "${path}"`);
  });
  const names = lua.redis.map((server) => server.name);
  names.forEach((name, i) => {
    if (names.indexOf(name) !== i) say(`lua.redis.${i}.name`, `"${name}" is there twice`);
  });
  lua.redis.forEach(({ sentinels, sentinelMaster, cluster, db }, i) => {
    if (sentinels.length > 0 && cluster.length > 0) say(`lua.redis.${i}.cluster`, 'set either sentinels or cluster');
    if (sentinels.length > 0 && sentinelMaster === '')
      say(`lua.redis.${i}.sentinelMaster`, 'sentinels need the name of the primary');
    if (cluster.length > 0 && db !== 0) say(`lua.redis.${i}.db`, `a Redis Cluster has database 0 only, not ${db}`);
  });
}

/** What a frame holds beside a payload, with room to spare. */
const FRAME_ROOM = 4096;

/** Bytes of the largest payload that fits a frame. */
export function largestPayload({ cluster }: Config): number {
  return cluster.maxFrameBytes - FRAME_ROOM;
}

function frames(config: Config, say: Say): void {
  const { cluster, api, servers } = config;
  const must = (path: string, bytes: number) => {
    if (bytes <= largestPayload(config)) return;
    say(
      path,
      `must be at least ${FRAME_ROOM} under cluster.maxFrameBytes (${cluster.maxFrameBytes}), or raise that one`,
    );
  };
  must('api.maxBodyBytes', api.maxBodyBytes);
  for (const [i, server] of servers.entries()) must(`servers.${i}.maxPayloadBytes`, server.maxPayloadBytes);
}

function ports({ cluster, api, servers }: Config, say: Say): void {
  const taken = new Map<number, string>();
  const claim = (path: string, port: number) => {
    const owner = taken.get(port);
    if (port !== 0 && owner) say(path, `${port} is also ${owner}`);
    else taken.set(port, path);
  };
  claim('cluster.port', cluster.port);
  claim('api.port', api.port);
  if (api.grpcEnabled) claim('api.grpcPort', api.grpcPort);
  if (api.redisEnabled) claim('api.redisPort', api.redisPort);
  for (const [i, server] of servers.entries()) claim(`servers.${i}.port`, server.port);
}

function proxies({ trustedProxies }: Config, say: Say): void {
  for (const [i, text] of trustedProxies.entries()) {
    const problem = validateProxy(text);
    if (problem !== null) say(`trustedProxies.${i}`, problem);
  }
}

/** A private key that is given in place of its file name would otherwise appear in the error about the missing file. */
function pemFiles({ cluster, api, servers }: Config, say: Say): void {
  const groups = { cluster, api, ...Object.fromEntries(servers.map((server, i) => [`servers.${i}`, server])) };
  for (const [path, { tls }] of Object.entries(groups)) {
    for (const [name, file] of Object.entries(tls)) {
      // LS0tLS1CRUdJT is the Base64 form of the same marker.
      if (/-----BEGIN|^LS0tLS1CRUdJT/.test(String(file)))
        say(`${path}.tls.${name}`, 'expected the name of a PEM file, not its content');
    }
  }
}

function tlsPair(path: string, tls: { cert: string; key: string }, say: Say): void {
  if ((tls.cert === '') !== (tls.key === '')) say(path, 'TLS needs both cert and key');
}
