/** The authentication and handshake commands: AUTH, HELLO, RESET and QUIT. */

import { failure, Line, OK, type Reply } from '../resp/encoder.js';
import { nameProblem } from './client.js';
import type { Command, CommandClient, Respond } from './types.js';

/** The Redis version whose replies the adapter reproduces and which it reports to clients. */
export const REDIS_VERSION = '7.4.0';
const WRONG_PASSWORD = failure('WRONGPASS invalid username-password pair or user is disabled.');

/** The user for AUTH with only a password. */
const DEFAULT_USER = 'default';

function authenticate(client: CommandClient, request: Buffer[], respond: Respond): void {
  if (request.length > 3) return respond(failure('ERR syntax error'));
  const words = request.slice(1).map(String);
  const [name, password] = words.length === 1 ? [DEFAULT_USER, words[0]] : words;
  if (client.context.host.open && words.length === 1)
    return respond(
      failure('ERR AUTH <password> called without any password configured: this node has no users (access.users)'),
    );
  login(client, name, password, (problem) => respond(problem ?? OK));
}

function login(client: CommandClient, name: string, password: string, done: (problem: Line | null) => void): void {
  const { host } = client.context;
  // Without configured users, only Redis's built-in default user exists.
  if (host.open) return done(name === DEFAULT_USER ? null : WRONG_PASSWORD);
  host.login(name, password, client.ip, (error, caller) => {
    if (error === null) client.caller = caller;
    else host.failed(error);
    if (error === null) done(null);
    else done(error.kind === 'not_authorised' ? WRONG_PASSWORD : failure(`ERR ${error.message}`));
  });
}

function hello(client: CommandClient, [, version, ...options]: Buffer[], respond: Respond): void {
  if (version !== undefined && !/^[23]$/.test(String(version))) {
    const isNumber = /^-?[0-9]+$/.test(String(version));
    return respond(
      failure(
        isNumber ? 'NOPROTO unsupported protocol version' : 'ERR Protocol version is not an integer or out of range',
      ),
    );
  }
  const parsed = readOptions(options.map(String));
  if (parsed instanceof Line) return respond(parsed);
  const greet = (): void => {
    if (client.caller === null) {
      return respond(
        failure(
          'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
        ),
      );
    }
    if (parsed.name !== undefined) client.name = parsed.name;
    if (version !== undefined) client.protocol = String(version) === '3' ? 3 : 2;
    respond(greeting(client));
  };
  if (parsed.login === undefined) return greet();
  login(client, ...parsed.login, (problem) => (problem === null ? greet() : respond(problem)));
}

function readOptions(words: readonly string[]): { login?: [string, string]; name?: string } | Line {
  const parsed: { login?: [string, string]; name?: string } = {};
  for (let i = 0; i < words.length;) {
    const option = words[i].toLowerCase();
    if (option === 'auth' && i + 2 < words.length) {
      parsed.login = [words[i + 1], words[i + 2]];
      i += 3;
    } else if (option === 'setname' && i + 1 < words.length) {
      parsed.name = words[i + 1];
      const problem = nameProblem(parsed.name);
      if (problem !== null) return problem;
      i += 2;
    } else return failure(`ERR Syntax error in HELLO option '${words[i].slice(0, 128)}'`);
  }
  return parsed;
}

export const modeOf = ({ context }: CommandClient): string => (context.isCluster ? 'cluster' : 'standalone');

function greeting(client: CommandClient): Reply {
  return new Map<string, Reply>([
    ['server', 'redis'],
    ['version', REDIS_VERSION],
    ['proto', client.protocol],
    ['id', client.id],
    ['mode', modeOf(client)],
    ['role', 'master'],
    ['modules', []],
  ]);
}

function reset(client: CommandClient, _request: Buffer[], respond: Respond): void {
  client.subscriptions.unsubscribeAll(() => {
    client.protocol = 2;
    client.name = '';
    client.replies = 'on';
    client.transaction?.abort();
    client.transaction = null;
    client.caller = client.context.host.open ? client.caller : null;
    respond(new Line('+', 'RESET'));
  });
}

function quit(client: CommandClient, _request: Buffer[], respond: Respond): void {
  client.closeAfterReply();
  respond(OK);
}

const common = { role: null, allowedUnauthenticated: true } as const;
export const LOGIN: readonly Command[] = [
  { name: 'auth', arity: -2, ...common, run: authenticate },
  { name: 'hello', arity: -1, ...common, run: hello },
  { name: 'reset', arity: 1, ...common, allowedWhileSubscribed: true, runsInsideMulti: true, run: reset },
  { name: 'quit', arity: -1, ...common, allowedWhileSubscribed: true, runsInsideMulti: true, run: quit },
];
