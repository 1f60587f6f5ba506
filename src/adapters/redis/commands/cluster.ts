/**
 * The CLUSTER command, for clients configured for Redis Cluster. Every node serves every channel, so each claims all
 * slots at the address that the client used and never redirects. Clients know other nodes only from their own
 * configuration. The command is opt-in (api.redisCluster), because clients that detect cluster mode would also switch
 * to that address.
 */
import { createHash } from 'node:crypto';
import { endpointText } from '../../../net/address.js';
import { failure, OK, type Reply, Verbatim } from '../resp/encoder.js';
import type { Command, CommandClient, Respond } from './types.js';

const LAST_SLOT = 16383;

/** Returns a 40-character ID in Redis's format, derived from the node ID. */
export function idOf({ context }: CommandClient): string {
  return createHash('sha1').update(context.mesh.nodeId).digest('hex');
}

const DISABLED = failure('ERR This instance has cluster support disabled (api.redisCluster)');

const SUBCOMMANDS: Readonly<Record<string, (client: CommandClient) => Reply>> = {
  slots: (client) => [[0, LAST_SLOT, [client.localEndpoint.ip, client.localEndpoint.port, idOf(client), []]]],
  shards: (client) => {
    const { ip, port } = client.localEndpoint;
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
    new Verbatim(
      `${idOf(client)} ${endpointText(client.localEndpoint)}@0 myself,master - 0 0 0 connected 0-${LAST_SLOT}\n`,
    ),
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

function run(client: CommandClient, [, subcommand]: Buffer[], respond: Respond): void {
  if (!client.context.isCluster) return respond(DISABLED);
  const name = subcommand.toString().toLowerCase();
  if (!Object.hasOwn(SUBCOMMANDS, name))
    return respond(failure('ERR unknown subcommand. CLUSTER supports SLOTS, SHARDS, NODES, INFO and MYID.'));
  respond(SUBCOMMANDS[name](client));
}

/** READONLY and READWRITE have no effect, because a slot has only one node. */
const acceptInClusterMode: Command['run'] = ({ context }, _request, respond) =>
  respond(context.isCluster ? OK : DISABLED);

export const CLUSTER: readonly Command[] = [
  { name: 'cluster', arity: -2, role: null, run },
  { name: 'readonly', arity: 1, role: null, run: acceptInClusterMode },
  { name: 'readwrite', arity: 1, role: null, run: acceptInClusterMode },
];
