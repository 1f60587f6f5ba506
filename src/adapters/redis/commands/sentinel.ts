/**
 * SENTINEL, for clients whose settings name several places to ask for the one server that they then use. Every node is such a place, and
 * names itself, where it was reached: when it goes, its clients ask the next one, and use that. A node that has not found its place in the
 * mesh yet knows no server, so nobody waits for it.
 */

import { failure, type Reply } from '../resp/encoder.js';
import { idOf } from './cluster.js';
import type { Answer, Command, CommandClient } from './types.js';

/** Some (redis-py) ask for all servers, and look for the name in their settings: this one is in everybody's examples. */
const USUAL_NAME = 'mymaster';

function stateOf(client: CommandClient, name: string): Reply {
  const { ip, port } = client.reached;
  const state = {
    name,
    ip,
    port: String(port),
    runid: idOf(client),
    flags: 'master',
    'role-reported': 'master',
    'num-slaves': '0',
    'num-other-sentinels': '0',
    quorum: '1',
  };
  return new Map(Object.entries(state));
}

const NO_SUCH = failure('ERR No such master with that name: this node is still joining its mesh');

/** What is asked, and whether a server's name follows. */
const SUBCOMMANDS: Readonly<
  Record<string, readonly [ask: (client: CommandClient, isJoining: boolean, name: string) => Reply, names: 0 | 1]>
> = {
  'get-master-addr-by-name': [({ reached }, isJoining) => (isJoining ? null : [reached.ip, String(reached.port)]), 1],
  master: [(client, isJoining, name) => (isJoining ? NO_SUCH : stateOf(client, name)), 1],
  masters: [(client, isJoining) => (isJoining ? [] : [stateOf(client, USUAL_NAME)]), 0],
  sentinels: [() => [], 1],
  replicas: [() => [], 1],
  slaves: [() => [], 1],
};

function run(client: CommandClient, [, subcommand, ...args]: Buffer[], answer: Answer): void {
  const name = subcommand.toString().toLowerCase();
  if (!Object.hasOwn(SUBCOMMANDS, name))
    return answer(failure(`ERR unknown subcommand: SENTINEL has ${Object.keys(SUBCOMMANDS).join(', ').toUpperCase()}`));
  const [ask, names] = SUBCOMMANDS[name];
  if (args.length !== names) return answer(failure(`ERR wrong number of arguments for 'sentinel|${name}' command`));
  answer(ask(client, client.shell.mesh.isJoining(), String(args[0])));
}

export const SENTINEL: readonly Command[] = [
  { name: 'sentinel', arity: -2, role: null, run },
  /** Who came by a Sentinel's word makes sure. */
  { name: 'role', arity: 1, role: null, run: (_client, _request, answer) => answer(['master', 0, []]) },
];
