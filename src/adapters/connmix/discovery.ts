/**
 * Where clients of CONNMIX look for nodes: its centre's HTTP port, on which `GET /version` names the API's versions and
 * `GET /v1/nodes` the nodes with the address of each one's API. lumesh has no centre: every node answers for the mesh, on the
 * port of its gRPC API (api/grpc/listener.ts).
 */

export interface DiscoveryDeps {
  readonly version: string;
  readonly nodeId: string;
  /** Members that are alive, this node included. `api`: host:port of its API. */
  nodes(): readonly { readonly nodeId: string; readonly api: string }[];
}

/** What each path answers, as JSON. */
export function createDiscovery(deps: DiscoveryDeps): ReadonlyMap<string, () => object> {
  return new Map<string, () => object>([
    ['/version', () => ({ apis: ['v1'], version: deps.version, node: deps.nodeId })],
    ['/v1/nodes', () => ({ nodes: deps.nodes().map(({ nodeId, api }) => ({ id: nodeId, api_server: api })) })],
  ]);
}
