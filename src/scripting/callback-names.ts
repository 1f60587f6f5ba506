/** Which functions of a script its server calls, by protocol, and which only look as if it did. */
import { nearest } from '../config/errors.js';
import type { ServerConfig } from '../config/schema.js';

type Protocol = ServerConfig['protocol'];

const SHARED = ['on_message', 'on_close', 'on_publish', 'on_gap', 'on_presence'];
const OWN: Readonly<Record<Protocol, readonly string[]>> = {
  websocket: ['on_handshake', 'on_sse'],
  socket: ['on_connect', 'protocol_input', 'protocol_decode', 'protocol_encode'],
  centrifuge: ['on_connect', 'on_disconnect', 'on_subscribe', 'on_rpc', 'on_refresh', 'on_sub_refresh'],
};
const KNOWN = new Set([...SHARED, ...Object.values(OWN).flat()]);

/** Returns the callbacks that a listener of this protocol calls. */
export function callbacksOf(protocol: Protocol): string[] {
  return [...SHARED, ...OWN[protocol]];
}

/** What to tell of the global functions of a script: mistyped callbacks, and those of another protocol. */
export function neverCalled(functions: readonly string[], protocol: Protocol): string[] {
  const problems: string[] = [];
  for (const name of functions) {
    const meant = KNOWN.has(name) ? null : nearest(name, callbacksOf(protocol));
    if (meant !== null) problems.push(`nothing calls the script's function ${name}; did you mean ${meant}?`);
  }
  // A script may serve servers of several protocols.
  if (functions.some((name) => OWN[protocol].includes(name))) return problems;
  const foreign = functions.find((name) => KNOWN.has(name) && !SHARED.includes(name));
  if (foreign !== undefined)
    problems.push(
      `nothing calls the script's function ${foreign}: the server's protocol is ${protocol} (servers[].protocol)`,
    );
  return problems;
}
