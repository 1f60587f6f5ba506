/** The addresses and the commands to try that `lumesh demo` prints when its nodes are ready. */
import { relative } from 'node:path';
import type { Loaded } from '../../config/load.js';
import type { ServerConfig } from '../../config/schema.js';
import { tokenKeyOf } from '../../node/clients/client-token.js';
import type { Addresses } from '../../node/running-node.js';
import { servePage } from './page.js';

/** The settings that can change the protocol of the first listener, or make it refuse an anonymous subscriber. */
const CLIENT_SETTINGS = /^(clients|servers$|servers\.0\.(?!port$|bind$))/;

/** Returns the text, and starts to serve the page that it names. */
export async function instructions(
  nodes: readonly Addresses[],
  pids: readonly (number | undefined)[],
  loaded: Loaded,
): Promise<string> {
  const { servers, access, api } = loaded.config;
  const apiUrl = (node: Addresses): string => `${api.tls.cert === '' ? 'http' : 'https'}://${node.api}`;
  const login = access.users.length === 0 ? '' : ' --user NAME:PASSWORD';
  const [first] = nodes;
  const rows = nodes.map(
    (node, i) =>
      `  ${node.id}  PID ${pids[i]}  clients ${clientUrl(servers[0], node.clients[0])}  API ${apiUrl(node)}  gRPC ${node.grpc || 'off'}  Redis ${node.redis || 'off'}`,
  );
  const subscribe = [...loaded.sources.keys()].some((setting) => CLIENT_SETTINGS.test(setting))
    ? `Subscribe through the API, then publish from another terminal:
  npx lumesh subscribe user:1001 --api ${apiUrl(first)}${login}`
    : `Connect a client, type the second line at its prompt to subscribe, then publish from another terminal:
  npx lumesh connect ws://${first.clients[0]}
  {"op":"subscribe","channel":"user:1001"}`;
  const centrifugeIndex = servers.findIndex(({ protocol, centrifuge }) => centrifuge || protocol === 'centrifuge');
  return `
${nodes.length === 1 ? '1 node is' : `${nodes.length} nodes are`} ready:
${rows.join('\n')}

Console: ${apiUrl(first)}/

${subscribe}
  npx lumesh publish user:1001 Hello --api ${apiUrl(nodes[nodes.length - 1])}${login}
${await browserInstructions(nodes, centrifugeIndex, apiUrl(first), loaded)}
Press Ctrl-C to stop all nodes.`;
}

/** Returns the URL of a WebSocket listener, or the address and protocol of another listener. */
function clientUrl(server: ServerConfig | undefined, address: string): string {
  if (server === undefined) return 'off';
  const { protocol, options, tls } = server;
  const origin = `${tls.cert === '' ? 'ws' : 'wss'}://${address}`;
  const path = String(options.find(({ name }) => name === 'path')?.value ?? '/');
  if (protocol === 'centrifuge') return `${origin}${path.replace(/\/+$/, '')}/connection/websocket`;
  if (protocol !== 'websocket') return `${address} (${protocol === 'socket' ? 'tcp' : protocol})`;
  return path === '/' ? origin : `${origin}${path}`;
}

/**
 * Serves the sample page, and returns the instructions for it. Returns an empty text if the listener has `origins`, which
 * would refuse that page.
 */
async function browserInstructions(
  nodes: readonly Addresses[],
  listener: number,
  apiUrl: string,
  loaded: Loaded,
): Promise<string> {
  const server = loaded.config.servers[listener];
  if (nodes.some(({ clients }) => clients[listener] === undefined) || server.origins.length > 0) return '';
  const tokenStep = tokenInstructions(listener, loaded);
  const url = await servePage({
    libraryUrl: `${apiUrl}/centrifuge.js`,
    nodeUrls: nodes.map(({ clients }) => clientUrl({ ...server, protocol: 'centrifuge' }, clients[listener])),
    needsToken: tokenStep !== '',
  });
  return `
To try a browser client, open ${url} and publish to the channel user:1001.
If you kill a node by its PID, the page reconnects to another one.${tokenStep}
`;
}

/** Explains how to get a token, if the listener needs one. The demo signs none itself, because its output may be logged. */
function tokenInstructions(listener: number, { config, file }: Loaded): string {
  const key = tokenKeyOf(config, listener);
  if (key === 'none') return '';
  if (key === 'public') return "\nThe page asks for a token of user 1001 from your tokens' issuer.";
  const path = file === undefined ? '' : ` '${relative('.', file).replaceAll("'", "'\\''")}'`;
  return `\nThe page asks for a token, which this command prints:\n  npx lumesh token${path} --sub 1001 --listener ${listener}`;
}
