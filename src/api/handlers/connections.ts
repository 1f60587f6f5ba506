/** Implements the methods that address one client connection, which methods/connections.ts declares. */
import { bootOfClientId } from '../../core/client-id.js';
import type { CallOutcome } from '../../core/message.js';
import { MeshError } from '../../errors.js';
import type { Backplane, ConnectionCall } from '../backplane.js';
import type { CLIENT_METHODS } from '../methods/connections.js';
import { decodePayload } from '../methods/payload.js';
import type { Handler, Handlers } from '../methods/table.js';

type ClientHandler<Params> = Handler<Params & { readonly client: string }, Record<string, never>>;

/** Returns a handler that reports a failure of `act` as an error of the given kind. */
function addressing<Params>(
  kind: 'send_failed' | 'call_failed',
  act: (client: string, params: Params, done: (outcome: CallOutcome) => void) => void,
): ClientHandler<Params> {
  return (params, done, fail) => {
    const { client } = params;
    if (bootOfClientId(client) === null) return fail(new MeshError(kind, `no connection has the client id ${client}`));
    act(client, params, (outcome) => {
      if (outcome.ok) done({});
      else fail(new MeshError(outcome.reason === 'invalid' ? 'invalid_argument' : kind, outcome.text));
    });
  };
}

export function clientHandlers(backplane: Backplane): Handlers<keyof typeof CLIENT_METHODS> {
  const calling = <Params>(name: ConnectionCall, args: (params: Params) => readonly unknown[]): ClientHandler<Params> =>
    addressing<Params>('call_failed', (client, params, done) => backplane.call(client, name, args(params), done));
  return {
    'connections.send': addressing('send_failed', (client, params, done) => {
      const { data, binary } = decodePayload(params);
      backplane.send(client, data, binary, done);
    }),
    'connections.subscribe': calling('subscribe', ({ channels }) => channels),
    'connections.unsubscribe': calling('unsubscribe', ({ channels }) => channels ?? []),
    'connections.subscribePatterns': calling('psubscribe', ({ patterns }) => patterns),
    'connections.unsubscribePatterns': calling('punsubscribe', ({ patterns }) => patterns ?? []),
    'connections.setContext': calling('set_context', ({ context }) => [context]),
    'connections.setContextValue': calling('set_context_value', ({ key, value }) => [key, value ?? null]),
    'connections.disconnect': calling('close', ({ code, reason }) => [code, reason]),
  };
}
