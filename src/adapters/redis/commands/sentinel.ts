/**
 * The SENTINEL command, for clients that discover their server through Redis Sentinel. Every node acts as a sentinel
 * and reports itself as the master, so a client fails over by asking the next node. A node that is still joining
 * reports no master, so that clients do not wait for it.
 */

import { failure, type Reply } from '../resp/encoder.js';
import { idOf } from './cluster.js';
import type { Command, CommandClient, Respond } from './types.js';

/**
 * Some clients (redis-py) list all masters and search for their configured name. This is the name that most examples
 * use.
 */
const DEFAULT_MASTER_NAME = 'mymaster';

function stateOf(client: CommandClient, name: string): Reply {
  const { ip, port } = client.localEndpoint;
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

const NO_SUCH = failure('ERR No such master with that name: this node is still joining the cluster');

/** Each subcommand's handler and its number of arguments. */
const SUBCOMMANDS: Readonly<
  Record<string, readonly [ask: (client: CommandClient, isJoining: boolean, name: string) => Reply, names: 0 | 1]>
> = {
  'get-master-addr-by-name': [
    ({ localEndpoint }, isJoining) => (isJoining ? null : [localEndpoint.ip, String(localEndpoint.port)]),
    1,
  ],
  master: [(client, isJoining, name) => (isJoining ? NO_SUCH : stateOf(client, name)), 1],
  masters: [(client, isJoining) => (isJoining ? [] : [stateOf(client, DEFAULT_MASTER_NAME)]), 0],
  sentinels: [() => [], 1],
  replicas: [() => [], 1],
  slaves: [() => [], 1],
};

function run(client: CommandClient, [, subcommand, ...args]: Buffer[], respond: Respond): void {
  const name = subcommand.toString().toLowerCase();
  if (!Object.hasOwn(SUBCOMMANDS, name))
    return respond(
      failure(`ERR unknown subcommand. SENTINEL supports ${Object.keys(SUBCOMMANDS).join(', ').toUpperCase()}.`),
    );
  const [handler, names] = SUBCOMMANDS[name];
  if (args.length !== names) return respond(failure(`ERR wrong number of arguments for 'sentinel|${name}' command`));
  respond(handler(client, client.context.mesh.isJoining(), String(args[0])));
}

export const SENTINEL: readonly Command[] = [
  { name: 'sentinel', arity: -2, role: null, run },
  /** Sentinel clients use ROLE to verify that they reached a master. */
  { name: 'role', arity: 1, role: null, run: (_client, _request, respond) => respond(['master', 0, []]) },
];
