/**
 * CLUSTER, for clients that are set up for a Redis Cluster. Every node takes every channel, so each says that it has all slots itself,
 * where its client reached it: nobody is ever sent to another node. Of the others a client knows those that its settings name. Clients
 * that find out by themselves would go by that address as well, so it is said only where the settings want it (api.redisCluster).
 */
import { createHash } from 'node:crypto';
import { endpointText } from '../../../net/address.js';
import { failure, OK, type Reply, Verbatim } from '../resp/encoder.js';
import type { Answer, Command, CommandClient } from './types.js';

const LAST_SLOT = 16383;

/** As long as those of Redis, and the same for as long as the node has its name. */
export function idOf({ shell }: CommandClient): string {
  return createHash('sha1').update(shell.mesh.nodeId).digest('hex');
}

const DISABLED = failure('ERR This instance has cluster support disabled (api.redisCluster)');

const SUBCOMMANDS: Readonly<Record<string, (client: CommandClient) => Reply>> = {
  slots: (client) => [[0, LAST_SLOT, [client.reached.ip, client.reached.port, idOf(client), []]]],
  shards: (client) => {
    const { ip, port } = client.reached;
    const node = {
      id: idOf(client),
      port,
      ip,
      endpoint: ip,
      role: 'master',
      'replication-offset': 0,
      health: 'online',
    };
    return [
      new Map<string, Reply>([
        ['slots', [0, LAST_SLOT]],
        ['nodes', [new Map(Object.entries(node))]],
      ]),
    ];
  },
  nodes: (client) =>
    new Verbatim(`${idOf(client)} ${endpointText(client.reached)}@0 myself,master - 0 0 0 connected 0-${LAST_SLOT}\n`),
  info: () =>
    new Verbatim(
      Object.entries({
        cluster_state: 'ok',
        cluster_slots_assigned: LAST_SLOT + 1,
        cluster_slots_ok: LAST_SLOT + 1,
        cluster_slots_pfail: 0,
        cluster_slots_fail: 0,
        cluster_known_nodes: 1,
        cluster_size: 1,
      })
        .map(([key, value]) => `${key}:${value}\r\n`)
        .join(''),
    ),
  myid: idOf,
};

function run(client: CommandClient, [, subcommand]: Buffer[], answer: Answer): void {
  if (!client.shell.isCluster) return answer(DISABLED);
  const name = subcommand.toString().toLowerCase();
  if (!Object.hasOwn(SUBCOMMANDS, name))
    return answer(failure('ERR unknown subcommand: CLUSTER has SLOTS, SHARDS, NODES, INFO and MYID'));
  answer(SUBCOMMANDS[name](client));
}

/** Which of a slot's nodes may answer: there is one. */
const agree: Command['run'] = ({ shell }, _request, answer) => answer(shell.isCluster ? OK : DISABLED);

export const CLUSTER: readonly Command[] = [
  { name: 'cluster', arity: -2, role: null, run },
  { name: 'readonly', arity: 1, role: null, run: agree },
  { name: 'readwrite', arity: 1, role: null, run: agree },
];
