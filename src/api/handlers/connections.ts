/** Implements the methods that address one client connection, which methods/connections.ts declares. */
import { bootOfClientId } from '../../core/clients/client-id.js';
import type { CallOutcome } from '../../core/message/message.js';
import { MeshError } from '../../errors.js';
import type { Backplane, ConnectionCall } from '../backplane.js';
import type { CLIENT_METHODS } from '../methods/connections.js';
import { decodePayload } from '../methods/payload.js';
import type { CallContext, Handler, Handlers } from '../methods/table.js';

type ClientHandler<Params> = Handler<Params & { readonly client: string }, Record<string, never>>;

/** Returns a handler that reports a failure of `act` as an error of the given kind. */
function addressing<Params>(
  kind: 'send_failed' | 'call_failed',
  act: (client: string, params: Params, done: (outcome: CallOutcome) => void, context?: CallContext) => void,
): ClientHandler<Params> {
  return (params, done, fail, context) => {
    const { client } = params;
    if (bootOfClientId(client) === null) return fail(new MeshError(kind, `no connection has the client id ${client}`));
    const settle = (outcome: CallOutcome): void => {
      if (outcome.ok) done({});
      else if (outcome.reason === 'forbidden') fail(new MeshError('forbidden', outcome.text));
      else fail(new MeshError(outcome.reason === 'invalid' ? 'invalid_argument' : kind, outcome.text));
    };
    act(client, params, settle, context);
  };
}

export function clientHandlers(backplane: Backplane): Handlers<keyof typeof CLIENT_METHODS> {
  const calling = <Params>(name: ConnectionCall, args: (params: Params) => readonly unknown[]): ClientHandler<Params> =>
    addressing<Params>('call_failed', (client, params, done) => backplane.call(client, name, args(params), done));
  const subscribing = <Params>(
    name: ConnectionCall,
    names: (params: Params) => readonly string[],
  ): ClientHandler<Params> =>
    addressing<Params>('call_failed', (client, params, done, context) =>
      backplane.call(client, name, names(params), done, context?.caller?.clientScope),
    );
  return {
    'connections.send': addressing('send_failed', (client, params, done) => {
      const { data, binary } = decodePayload(params);
      backplane.send(client, data, binary, done, params.asString);
    }),
    'connections.subscribe': subscribing('subscribe', ({ channels }) => channels),
    'connections.unsubscribe': calling('unsubscribe', ({ channels }) => channels ?? []),
    'connections.subscribePatterns': subscribing('psubscribe', ({ patterns }) => patterns),
    'connections.unsubscribePatterns': calling('punsubscribe', ({ patterns }) => patterns ?? []),
    'connections.setContext': calling('set_context', ({ context }) => [context]),
    'connections.setContextValue': calling('set_context_value', ({ key, value }) => [key, value ?? null]),
    'connections.disconnect': calling('close', ({ code, reason }) => [code, reason]),
  };
}
