/**
 * Routes a send or call to a connection by client ID. The ID identifies the node process that holds the connection
 * (core/client-id.ts).
 */
import { bootOfClientId } from '../core/client-id.js';
import type { Mesh } from '../core/mesh/mesh.js';
import { readAnswer } from '../core/mesh/scatter-gather.js';
import type { CallOutcome, RpcOutcome } from '../core/message.js';

/** Operations on this node's own connections. */
export interface LocalConnections {
  /** Sends a payload. Returns null if this node has no such connection. */
  send(clientId: string, payload: Uint8Array, binary: boolean): CallOutcome | null;
  /** Runs an API call on a connection and calls `done` once. Returns false if this node has no such connection. */
  call(clientId: string, name: string, args: readonly unknown[], done: (outcome: CallOutcome) => void): boolean;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Header size of a `send` request: one byte of flags and one byte for the length of the ID. */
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

  /** Sends a payload to a client on any node. Calls `done` once, possibly synchronously. */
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

  /** Runs a call on a connection on any node. `args` must be JSON values. */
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
    return {
      ok: false,
      reason: 'no_connection',
      text: `the node of connection ${clientId} is no longer in the cluster`,
    };
  const why = answer.ok ? 'the response is not valid JSON' : answer.text;
  return { ok: false, reason: 'unreachable', text: `request to the node of connection ${clientId} failed: ${why}` };
}

function gone(clientId: string): CallOutcome {
  return { ok: false, reason: 'no_connection', text: `connection ${clientId} does not exist` };
}

function notAnId(clientId: string): CallOutcome {
  return {
    ok: false,
    reason: 'no_connection',
    text: `invalid client ID ${JSON.stringify(clientId.slice(0, 40))}: expected the decimal ID assigned to the connection`,
  };
}

function encodeJson(value: unknown): Uint8Array {
  return encoder.encode(JSON.stringify(value));
}
