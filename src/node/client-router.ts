/**
 * Reaching one connection by its client id, on whichever node it is: here directly, elsewhere by asking the process that the
 * id names (client-id.ts). Asking all nodes is scatter-gather.ts, publishing router.ts.
 */
import { bootOfClientId } from '../core/client-id.js';
import type { Mesh } from '../core/mesh/mesh.js';
import { readAnswer } from '../core/mesh/scatter-gather.js';
import type { CallOutcome, RpcOutcome } from '../core/message.js';

/** The connections of this node. */
export interface LocalConnections {
  /** Hands bytes over; null when this node has no such connection. */
  send(clientId: string, payload: Uint8Array, binary: boolean): CallOutcome | null;
  /** Carries out a call of the API on a connection; `done` is called once. False when this node has no such connection. */
  call(clientId: string, name: string, args: readonly unknown[], done: (outcome: CallOutcome) => void): boolean;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Bytes before the payload of a `send` question: flags, length of the id. */
const SEND_HEAD = 2;

export class ClientRouter {
  constructor(
    private readonly mesh: Pick<Mesh, 'boot' | 'request' | 'handle'>,
    private readonly local: LocalConnections,
  ) {
    mesh.handle('send', (body, reply) => {
      const idEnd = SEND_HEAD + body[1];
      const outcome = this.sendHere(
        decoder.decode(body.subarray(SEND_HEAD, idEnd)),
        body.subarray(idEnd),
        body[0] === 1,
      );
      reply(true, encodeJson(outcome));
    });
    mesh.handle('call', (body, reply) => {
      const { id, name, args } = JSON.parse(decoder.decode(body)) as { id: string; name: string; args: unknown[] };
      this.callHere(id, name, args, (outcome) => reply(true, encodeJson(outcome)));
    });
  }

  /** Sends to one client of any node; `done` is called once, perhaps at once. */
  send(clientId: string, payload: Uint8Array, binary: boolean, done: (outcome: CallOutcome) => void): void {
    const boot = bootOfClientId(clientId);
    if (boot === null) return done(notAnId(clientId));
    if (boot === this.mesh.boot) return done(this.sendHere(clientId, payload, binary));
    const id = encoder.encode(clientId);
    const body = new Uint8Array(SEND_HEAD + id.length + payload.length);
    body[0] = binary ? 1 : 0;
    body[1] = id.length;
    body.set(id, SEND_HEAD);
    body.set(payload, SEND_HEAD + id.length);
    this.mesh.request(boot, 'send', body, (answer) => done(outcomeOf(answer, clientId)));
  }

  /** Carries out a call on a connection of any node; `args` are JSON values. */
  call(clientId: string, name: string, args: readonly unknown[], done: (outcome: CallOutcome) => void): void {
    const boot = bootOfClientId(clientId);
    if (boot === null) return done(notAnId(clientId));
    if (boot === this.mesh.boot) return this.callHere(clientId, name, args, done);
    this.mesh.request(boot, 'call', encodeJson({ id: clientId, name, args }), (answer) =>
      done(outcomeOf(answer, clientId)),
    );
  }

  private sendHere(clientId: string, payload: Uint8Array, binary: boolean): CallOutcome {
    return this.local.send(clientId, payload, binary) ?? gone(clientId);
  }

  private callHere(
    clientId: string,
    name: string,
    args: readonly unknown[],
    done: (outcome: CallOutcome) => void,
  ): void {
    if (!this.local.call(clientId, name, args, done)) done(gone(clientId));
  }
}

function outcomeOf(answer: RpcOutcome, clientId: string): CallOutcome {
  const outcome = readAnswer(answer) as CallOutcome | null;
  if (outcome !== null) return outcome;
  if (!answer.ok && answer.reason === 'no_such_node')
    return { ok: false, reason: 'no_connection', text: `the node of connection ${clientId} is gone` };
  const why = answer.ok ? 'what it said is no JSON' : answer.text;
  return { ok: false, reason: 'unreachable', text: `the node of connection ${clientId} did not answer: ${why}` };
}

function gone(clientId: string): CallOutcome {
  return { ok: false, reason: 'no_connection', text: `there is no connection ${clientId}` };
}

function notAnId(clientId: string): CallOutcome {
  return {
    ok: false,
    reason: 'no_connection',
    text: `${JSON.stringify(clientId.slice(0, 40))} is no client id: expected the digits that the connection was given`,
  };
}

function encodeJson(value: unknown): Uint8Array {
  return encoder.encode(JSON.stringify(value));
}
