/** The connections of this node as other nodes and the API reach them: send to one, or call something on one. */
import type { ConnectionCall } from '../api/backplane.js';
import type { Connection, SendOutcome } from '../core/connection.js';
import type { CallOutcome } from '../core/message.js';
import { CHANNELS, PATTERNS, SUBSCRIBE_ERRORS, type SubscriptionKind } from '../core/subscription-kind.js';
import type { LocalConnections } from './client-router.js';
import type { SubscriptionDispatch } from './subscription-dispatch.js';

const WHY_NOT: Readonly<Record<Exclude<SendOutcome, 'sent'>, string>> = {
  dropped: 'it is over its outbound bound and the message was dropped',
  slow_consumer: 'it is over its outbound bound and is being closed',
  closed: 'it is being closed',
  refused: 'protocol_encode of its script failed',
};

const OK: CallOutcome = { ok: true };

export interface LocalParts {
  readonly mesh: SubscriptionDispatch;
  connection(clientId: string): Connection | undefined;
}

export function createLocalConnections(parts: LocalParts): LocalConnections {
  return {
    send(clientId, payload, binary) {
      const found = parts.connection(clientId);
      if (!found) return null;
      const outcome = found.deliver(payload, binary);
      return outcome === 'sent'
        ? OK
        : { ok: false, reason: 'refused', text: `connection ${clientId}: ${WHY_NOT[outcome]}` };
    },
    call(clientId, name, args, done) {
      const found = parts.connection(clientId);
      if (!found) return false;
      CALLS[name as ConnectionCall](found, args, parts, done);
      return true;
    },
  };
}

type Call = (
  connection: Connection,
  args: readonly unknown[],
  parts: LocalParts,
  done: (outcome: CallOutcome) => void,
) => void;

function subscribe(what: SubscriptionKind): Call {
  return (connection, texts, { mesh }, done) => {
    const problem = texts.map(what.problem).find((text) => text !== null);
    if (problem) return done({ ok: false, reason: 'invalid', text: problem });
    let open = texts.length;
    let failed: string | null = null;
    if (open === 0) return done({ ok: false, reason: 'invalid', text: `no ${what.kind} was named` });
    for (const text of texts as readonly string[]) {
      mesh.subscribe(connection, what.name(text), (outcome) => {
        if (!outcome.ok) failed ??= `${text}: ${SUBSCRIBE_ERRORS[outcome.reason]}`;
        open -= 1;
        if (open === 0) done(failed === null ? OK : { ok: false, reason: 'refused', text: failed });
      });
    }
  };
}

function unsubscribe({ kind, name }: SubscriptionKind): Call {
  return (connection, texts, { mesh }, done) => {
    if (texts.length === 0) mesh.unsubscribeAll(connection, kind);
    for (const text of texts) mesh.unsubscribe(connection, name(String(text)));
    done(OK);
  };
}

const tell =
  (done: (outcome: CallOutcome) => void) =>
  (problem: string | null): void =>
    done(problem === null ? OK : { ok: false, reason: 'refused', text: problem });

/** What `conn.call` can do; the API has checked names and types before (api/operations.ts). */
const CALLS: Readonly<Record<ConnectionCall, Call>> = {
  set_context_value(connection, [key, value], _parts, done) {
    connection.contexts.setContextValue(connection, String(key), value, tell(done));
  },
  set_context(connection, [value], _parts, done) {
    connection.contexts.setContext(connection, value as Readonly<Record<string, unknown>>, tell(done));
  },
  subscribe: subscribe(CHANNELS),
  unsubscribe: unsubscribe(CHANNELS),
  psubscribe: subscribe(PATTERNS),
  punsubscribe: unsubscribe(PATTERNS),
  close(connection, [code, reason], _parts, done) {
    connection.close(typeof code === 'number' ? code : undefined, typeof reason === 'string' ? reason : undefined);
    done(OK);
  },
};
