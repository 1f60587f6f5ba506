/**
 * Node discovery for CONNMIX clients. CONNMIX's center serves `GET /version` (API versions) and `GET /v1/nodes` (API
 * addresses). lumesh has no center, so every node serves both on its gRPC port (api/grpc/listener.ts).
 */

export interface DiscoveryDeps {
  readonly version: string;
  readonly nodeId: string;
  /** Returns the live members, including this node. `api` is the host:port of a member's API. */
  nodes(): readonly { readonly nodeId: string; readonly api: string }[];
}

/** Returns a function for each path that produces its JSON response. */
export function createDiscovery(deps: DiscoveryDeps): ReadonlyMap<string, () => object> {
  return new Map<string, () => object>([
    ['/version', () => ({ apis: ['v1'], version: deps.version, node: deps.nodeId })],
    ['/v1/nodes', () => ({ nodes: deps.nodes().map(({ nodeId, api }) => ({ id: nodeId, api_server: api })) })],
  ]);
}
