/** Implements sends and calls on this node's connections, for the API and for other nodes. */

import { OUT_OF_SCOPE } from '../../access/client-scope.js';
import type { ConnectionCall } from '../../api/backplane.js';
import type { Connection, SendOutcome } from '../../core/clients/connection.js';
import { CHANNELS, PATTERNS, SUBSCRIBE_ERRORS, type SubscriptionKind } from '../../core/clients/subscription-kind.js';
import type { CallOutcome } from '../../core/message/message.js';
import { MalformedRequest } from '../../core/peers/rpc.js';
import type { ClientPermissions } from './client-permissions.js';
import type { LocalConnections } from './client-router.js';
import type { SubscriptionDispatch } from './subscription-dispatch.js';

const SEND_ERRORS: Readonly<Record<Exclude<SendOutcome, 'sent'>, string>> = {
  dropped: 'the send buffer is full and the message was dropped',
  slow_consumer: 'the send buffer is full and the connection is closing',
  closed: 'the connection is closing',
  refused: "the script's protocol_encode failed",
};

const OK: CallOutcome = { ok: true };

export interface LocalConnectionDeps {
  readonly subscriptions: SubscriptionDispatch;
  readonly permissions: Pick<ClientPermissions, 'admitsScope'>;
  connection(clientId: string): Connection | undefined;
}

export function createLocalConnections(deps: LocalConnectionDeps): LocalConnections {
  return {
    send(clientId, payload, binary, isString) {
      const connection = deps.connection(clientId);
      if (!connection) return null;
      const outcome = connection.deliver(payload, binary, isString);
      return outcome === 'sent'
        ? OK
        : { ok: false, reason: 'refused', text: `connection ${clientId}: ${SEND_ERRORS[outcome]}` };
    },
    call(clientId, name, args, done, scope) {
      const connection = deps.connection(clientId);
      if (!connection) return false;
      if (!Object.hasOwn(CALLS, name)) throw new MalformedRequest(`this release has no call "${name}"`);
      if (scope !== undefined && !deps.permissions.admitsScope(scope, connection, args.map(String)))
        done({ ok: false, reason: 'forbidden', text: OUT_OF_SCOPE });
      else CALLS[name as ConnectionCall](connection, args, deps, done);
      return true;
    },
  };
}

type Call = (
  connection: Connection,
  args: readonly unknown[],
  deps: LocalConnectionDeps,
  done: (outcome: CallOutcome) => void,
) => void;

function subscribe(type: SubscriptionKind): Call {
  return (connection, texts, { subscriptions }, done) => {
    const problem = texts.map(type.problem).find((text) => text !== null);
    if (problem) return done({ ok: false, reason: 'invalid', text: problem });
    let open = texts.length;
    let failed: string | null = null;
    if (open === 0) return done({ ok: false, reason: 'invalid', text: `at least one ${type.kind} is required` });
    for (const text of texts as readonly string[]) {
      subscriptions.subscribe(connection, type.name(text), (outcome) => {
        if (!outcome.ok) failed ??= `${text}: ${outcome.problem ?? SUBSCRIBE_ERRORS[outcome.reason]}`;
        open -= 1;
        if (open === 0) done(failed === null ? OK : { ok: false, reason: 'refused', text: failed });
      });
    }
  };
}

function unsubscribe({ kind, name }: SubscriptionKind): Call {
  return (connection, texts, { subscriptions }, done) => {
    if (texts.length === 0) subscriptions.unsubscribeAll(connection, kind);
    for (const text of texts) subscriptions.unsubscribe(connection, name(String(text)));
    done(OK);
  };
}

const toOutcome =
  (done: (outcome: CallOutcome) => void) =>
  (problem: string | null): void =>
    done(problem === null ? OK : { ok: false, reason: 'refused', text: problem });

/** The functions that the API calls. It has already validated their arguments (api/methods/connections.ts). */
const CALLS: Readonly<Record<ConnectionCall, Call>> = {
  set_context_value(connection, [key, value], _deps, done) {
    connection.contexts.setContextValue(connection, String(key), value, toOutcome(done));
  },
  set_context(connection, [value], _deps, done) {
    connection.contexts.setContext(connection, value as Readonly<Record<string, unknown>>, toOutcome(done));
  },
  subscribe: subscribe(CHANNELS),
  unsubscribe: unsubscribe(CHANNELS),
  psubscribe: subscribe(PATTERNS),
  punsubscribe: unsubscribe(PATTERNS),
  close(connection, [code, reason], _deps, done) {
    connection.close(typeof code === 'number' ? code : undefined, typeof reason === 'string' ? reason : undefined);
    done(OK);
  },
};
