/** The authentication and handshake commands: AUTH, HELLO, RESET and QUIT. */

import { failure, Line, OK, type Reply } from '../resp/encoder.js';
import { nameProblem } from './client.js';
import type { Answer, Command, CommandClient } from './types.js';

/** The Redis version whose replies the adapter reproduces and which it reports to clients. */
export const REDIS_VERSION = '7.4.0';
const WRONG = failure('WRONGPASS invalid username-password pair or user is disabled.');

/** The user for AUTH with only a password. */
const DEFAULT_USER = 'default';

function authenticate(client: CommandClient, request: Buffer[], answer: Answer): void {
  if (request.length > 3) return answer(failure('ERR syntax error'));
  const words = request.slice(1).map(String);
  const [name, password] = words.length === 1 ? [DEFAULT_USER, words[0]] : words;
  if (client.shell.entrance.open && words.length === 1)
    return answer(
      failure('ERR AUTH <password> called without any password configured: this node has no users (access.users)'),
    );
  login(client, name, password, (problem) => answer(problem ?? OK));
}

function login(client: CommandClient, name: string, password: string, done: (problem: Line | null) => void): void {
  const { entrance } = client.shell;
  // Without configured users, only Redis's built-in default user exists.
  if (entrance.open) return done(name === DEFAULT_USER ? null : WRONG);
  entrance.login(name, password, client.ip, (error, caller) => {
    if (error === null) client.caller = caller;
    else entrance.failed(error);
    if (error === null) done(null);
    else done(error.kind === 'not_authorised' ? WRONG : failure(`ERR ${error.message}`));
  });
}

function hello(client: CommandClient, [, version, ...options]: Buffer[], answer: Answer): void {
  if (version !== undefined && !/^[23]$/.test(String(version))) {
    const isNumber = /^-?[0-9]+$/.test(String(version));
    return answer(
      failure(
        isNumber ? 'NOPROTO unsupported protocol version' : 'ERR Protocol version is not an integer or out of range',
      ),
    );
  }
  const wanted = readOptions(options.map(String));
  if (wanted instanceof Line) return answer(wanted);
  const greet = (): void => {
    if (client.caller === null) {
      return answer(
        failure(
          'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
        ),
      );
    }
    if (wanted.name !== undefined) client.name = wanted.name;
    if (version !== undefined) client.protocol = String(version) === '3' ? 3 : 2;
    answer(greeting(client));
  };
  if (wanted.login === undefined) return greet();
  login(client, ...wanted.login, (problem) => (problem === null ? greet() : answer(problem)));
}

function readOptions(words: readonly string[]): { login?: [string, string]; name?: string } | Line {
  const wanted: { login?: [string, string]; name?: string } = {};
  for (let i = 0; i < words.length; ) {
    const option = words[i].toLowerCase();
    if (option === 'auth' && i + 2 < words.length) {
      wanted.login = [words[i + 1], words[i + 2]];
      i += 3;
    } else if (option === 'setname' && i + 1 < words.length) {
      wanted.name = words[i + 1];
      const problem = nameProblem(wanted.name);
      if (problem !== null) return problem;
      i += 2;
    } else return failure(`ERR Syntax error in HELLO option '${words[i].slice(0, 128)}'`);
  }
  return wanted;
}

export const modeOf = ({ shell }: CommandClient): string => (shell.isCluster ? 'cluster' : 'standalone');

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

function reset(client: CommandClient, _request: Buffer[], answer: Answer): void {
  client.subscriptions.unsubscribeAll(() => {
    client.protocol = 2;
    client.name = '';
    client.replies = 'on';
    client.transaction = null;
    client.caller = client.shell.entrance.open ? client.caller : null;
    answer(new Line('+', 'RESET'));
  });
}

function quit(client: CommandClient, _request: Buffer[], answer: Answer): void {
  client.endsAfterAnswer();
  answer(OK);
}

const common = { role: null, isForStrangers: true } as const;
export const LOGIN: readonly Command[] = [
  { name: 'auth', arity: -2, ...common, run: authenticate },
  { name: 'hello', arity: -1, ...common, run: hello },
  { name: 'reset', arity: 1, ...common, isForSubscribed: true, isForTransactions: true, run: reset },
  { name: 'quit', arity: -1, ...common, isForSubscribed: true, isForTransactions: true, run: quit },
];
