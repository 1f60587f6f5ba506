/** `clients.token.cookie` requires `origins`, because a browser also sends the cookie for the pages of other sites. */
import { hasWildcardHost } from '../../net/origins.js';
import type { Config, ServerConfig } from '../schema.js';

/** Returns true if the listener accepts the cookie. */
export function acceptsTokenCookie({ protocol, options }: Pick<ServerConfig, 'protocol' | 'options'>): boolean {
  const optsOut = options.some(
    ({ name, value }) => name === 'inherit_clients' && /^(false|no|off|0)$/i.test(`${value}`),
  );
  return (protocol === 'websocket' || protocol === 'centrifuge') && !optsOut;
}

/** Returns why the listener's `origins` do not protect the cookie, or null. */
export function cookieOriginsProblem(server: ServerConfig): string | null {
  if (!acceptsTokenCookie(server)) return null;
  if (server.origins.length === 0)
    return 'must list the origins of your pages, or any site could use the cookie in clients.token.cookie';
  const wildcard = server.origins.find(hasWildcardHost);
  if (wildcard === undefined) return null;
  return `must name each host, because "${wildcard}" may match other sites, which could use the cookie in clients.token.cookie`;
}

export function validateTokenCookie(
  { clients, servers }: Config,
  isSet: (path: string) => boolean,
  report: (path: string, text: string) => void,
): void {
  if (clients.token.cookie === '') return;
  if (!servers.some(acceptsTokenCookie))
    report(
      'clients.token.cookie',
      'has no effect without a WebSocket or Centrifugo listener that uses the clients section',
    );
  for (const [i, server] of servers.entries()) {
    // The default Centrifugo listener stays closed if the first listener has origins.
    const isImplicit =
      i === 1 && server.protocol === 'centrifuge' && !isSet('servers.1.protocol') && !isSet('servers.1.port');
    const problem = isImplicit && server.origins.length === 0 ? null : cookieOriginsProblem(server);
    if (problem !== null) report(`servers.${i}.origins`, problem);
  }
}
