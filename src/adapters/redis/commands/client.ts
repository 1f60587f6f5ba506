/** The CLIENT command, which inspects and changes connections. */

import { ANONYMOUS, type Role } from '../../../api/auth/authenticator.js';
import { endpointText } from '../../../net/address.js';
import { failure, type Line, OK, type Reply, Verbatim } from '../resp/encoder.js';
import { type Command, type CommandClient, REPLIED, type Respond } from './types.js';

type Run = (client: CommandClient, args: readonly string[], respond: Respond) => void;

const MAX_NAME = 256;
const ANY = Number.POSITIVE_INFINITY;

/** Returns an error if a connection name is invalid, or null. */
export function nameProblem(name: string): Line | null {
  if (name.length > MAX_NAME) return failure(`ERR Client names cannot be longer than ${MAX_NAME} characters.`);
  return /^[!-~]*$/.test(name)
    ? null
    : failure('ERR Client names cannot contain spaces, newlines or special characters.');
}

/** Each subcommand's handler and its minimum and maximum number of arguments. */
const SUBCOMMANDS: Readonly<Record<string, readonly [Run, number, number]>> = {
  id: [(client, _, respond) => respond(client.id), 0, 0],
  getname: [(client, _, respond) => respond(client.name === '' ? null : client.name), 0, 0],
  setname: [rename, 1, 1],
  /** Client libraries report their name and version, which are not stored. */
  setinfo: [
    (_, [attribute], respond) =>
      respond(/^lib-(name|ver)$/i.test(attribute) ? OK : failure(`ERR Unrecognized option '${attribute}'`)),
    2,
    2,
  ],
  info: [(client, _, respond) => respond(new Verbatim(`${describeClient(client)}\n`)), 0, 0],
  list: [(client, args, respond) => respond(list(client, args)), 0, ANY],
  kill: [(client, args, respond) => respond(kill(client, args)), 1, ANY],
  reply: [(client, [mode], respond) => reply(client, mode.toLowerCase(), respond), 1, 1],
  'no-evict': [(_, [state], respond) => respond(onOff(state)), 1, 1],
  'no-touch': [(_, [state], respond) => respond(onOff(state)), 1, 1],
  /**
   * Accepted because some libraries (rueidis) require it to connect. There are no keys, so there are no invalidations.
   */
  tracking: [(_, [state], respond) => respond(onOff(state)), 1, ANY],
  help: [(_, _args, respond) => respond(Object.keys(SUBCOMMANDS).map((name) => name.toUpperCase())), 0, 0],
};

function run(client: CommandClient, [, subcommand, ...args]: Buffer[], respond: Respond): void {
  const name = subcommand.toString().toLowerCase();
  if (!Object.hasOwn(SUBCOMMANDS, name))
    return respond(failure(`ERR unknown subcommand '${name.slice(0, 128)}'. Try CLIENT HELP.`));
  const [act, least, most] = SUBCOMMANDS[name];
  if (args.length < least || args.length > most)
    return respond(failure(`ERR wrong number of arguments for 'client|${name}' command`));
  act(client, args.map(String), respond);
}

function rename(client: CommandClient, [name]: readonly string[], respond: Respond): void {
  const problem = nameProblem(name);
  if (problem === null) client.name = name;
  respond(problem ?? OK);
}

function onOff(state: string): Reply {
  return /^(on|off)$/i.test(state) ? OK : failure('ERR syntax error');
}

function reply(client: CommandClient, mode: string, respond: Respond): void {
  if (mode === 'on') {
    client.replies = 'on';
    return respond(OK);
  }
  if (mode !== 'off' && mode !== 'skip') return respond(failure('ERR syntax error'));
  // SKIP has no effect while replies are off.
  if (client.replies !== 'off') client.replies = mode;
  respond(REPLIED);
}

/** Formats one line of CLIENT LIST. */
function describeClient(client: CommandClient): string {
  const { subscriptions, ageMs } = client;
  const fields = {
    id: client.id,
    addr: client.address,
    name: client.name,
    age: Math.floor(ageMs / 1000),
    flags: client.isSubscribed ? 'P' : 'N',
    db: 0,
    sub: subscriptions.count('channel'),
    psub: subscriptions.count('pattern'),
    ssub: subscriptions.count('shard'),
    multi: -1,
    cmd: client.lastCommand,
    user: client.caller?.name || 'default',
    resp: client.protocol,
  };
  return Object.entries(fields)
    .map(([key, value]) => `${key}=${value}`)
    .join(' ');
}

/** Returns an error if the client lacks the role that an operation on other clients requires, or null. */
function refusal({ context, caller, ip }: CommandClient, role: Role): Line | null {
  const refused = context.host.refusal(caller ?? ANONYMOUS, ip, role);
  return refused === null ? null : failure(`NOPERM ${refused.message}`);
}

/** Lists the Redis clients of this node only. */
function list(client: CommandClient, args: readonly string[]): Reply {
  const refused = refusal(client, 'read');
  if (refused !== null) return refused;
  const chosen = filtered(client, args);
  return typeof chosen === 'string'
    ? failure(chosen)
    : new Verbatim(chosen.map((one) => `${describeClient(one)}\n`).join(''));
}

/** Handles `CLIENT KILL ip:port`, and the filter form, which replies with the number of closed clients. */
function kill(client: CommandClient, args: readonly string[]): Reply {
  const { context, caller, ip } = client;
  const call = {
    caller: caller?.name ?? '',
    address: ip,
    via: 'redis',
    method: 'CLIENT KILL',
    target: { filter: args },
  };
  const refuse = (error: string, text: string): Line => {
    context.host.audit.record(call, { outcome: 'refused', error });
    return failure(text);
  };
  const close = (clients: readonly CommandClient[]): void => {
    for (const one of clients) end(one, client);
    context.host.audit.record(call, { outcome: 'ok', result: { closed: clients.length } });
  };
  const refused = context.host.refusal(caller ?? ANONYMOUS, ip, 'write');
  if (refused !== null) return refuse(refused.kind, `NOPERM ${refused.message}`);
  if (args.length === 1) {
    const named = [...context.clients.values()].find(({ address }) => address === args[0]);
    if (named === undefined) return refuse('invalid_argument', 'ERR No such client');
    close([named]);
    return OK;
  }
  const skipsItself = !/(^| )skipme no( |$)/i.test(args.join(' '));
  const chosen = filtered(client, args);
  if (typeof chosen === 'string') return refuse('invalid_argument', chosen);
  const killed = chosen.filter((one) => one !== client || !skipsItself);
  close(killed);
  return killed.length;
}

/** A client that kills itself receives the reply first. */
function end(killed: CommandClient, by: CommandClient): void {
  if (killed === by) killed.closeAfterReply();
  else killed.close();
}

type Filter = (client: CommandClient) => boolean;

/** Redis's client types. No client is ever a master or replica. */
const TYPES = new Map<string, Filter>([
  ['normal', (client) => !client.isSubscribed],
  ['pubsub', (client) => client.isSubscribed],
  ['master', () => false],
  ['replica', () => false],
  ['slave', () => false],
]);

/** Builds a filter from its value, or returns an error message if the value is invalid. */
const FILTERS: Readonly<Record<string, (value: string) => Filter | string>> = {
  id: (value) => {
    const ids = new Set(value.split(' '));
    return ({ id }) => ids.has(String(id));
  },
  addr: (value) => (client) => client.address === value,
  laddr: (value) => (client) => endpointText(client.localEndpoint) === value,
  user: (value) => (client) => (client.caller?.name || 'default') === value,
  type: (value) => TYPES.get(value.toLowerCase()) ?? `ERR Unknown client type '${value.slice(0, 128)}'`,
  maxage: (value) => (client) => client.ageMs >= Number(value) * 1000,
  skipme: (value) => (/^(yes|no)$/i.test(value) ? () => true : 'ERR syntax error'),
};

/** Returns the clients that match all filters, or an error message if a filter is invalid. */
function filtered(client: CommandClient, args: readonly string[]): CommandClient[] | string {
  let chosen = [...client.context.clients.values()];
  for (let i = 0; i < args.length;) {
    const filter = args[i].toLowerCase();
    if (!Object.hasOwn(FILTERS, filter) || i + 1 >= args.length) return 'ERR syntax error';
    // The ID filter accepts several values.
    const end = filter === 'id' ? args.findIndex((word, at) => at > i && !/^[0-9]+$/.test(word)) : i + 2;
    const value = args.slice(i + 1, end < 0 ? args.length : end).join(' ');
    const fits = FILTERS[filter](value);
    if (typeof fits === 'string') return fits;
    chosen = chosen.filter(fits);
    i = end < 0 ? args.length : end;
  }
  return chosen;
}

export const CLIENT: readonly Command[] = [{ name: 'client', arity: -2, role: null, run }];
