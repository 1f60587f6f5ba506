/** Requests between nodes whose bodies are JSON and that belong to one protocol feature (features.ts). */

import type { RpcOutcome } from '../message.js';
import { parseJsonOrNull } from '../util/json.js';
import type { PeerTable } from './peer-table.js';
import type { PeerRpc } from './rpc.js';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Parses a JSON response. Returns null if the request failed or the response is not valid JSON. */
export function readAnswer(outcome: RpcOutcome): unknown {
  return outcome.ok ? parseJsonOrNull(decoder.decode(outcome.body)) : null;
}

export class JsonRequest<Request, Response> {
  private readonly op: string;

  constructor(
    private readonly rpc: PeerRpc,
    private readonly peers: PeerTable,
    private readonly feature: string,
    name: string,
    private readonly handler: (request: Request, respond: (response: Response) => void) => void,
  ) {
    this.op = `${feature}.${name}`;
    rpc.handle(this.op, (body, reply) =>
      handler(JSON.parse(decoder.decode(body)), (response) => reply(true, encoder.encode(JSON.stringify(response)))),
    );
  }

  /**
   * Sends the request to a node, which may be this one. `done` is called once, possibly before this method returns. It receives null if
   * the node lacks the feature, is unreachable or does not respond in time.
   */
  send(nodeId: string, request: Request, done: (response: Response | null) => void): void {
    if (nodeId === this.peers.selfId) return this.handler(request, done);
    const peer = this.peers.find(nodeId);
    if (!peer?.supports(this.feature)) return done(null);
    this.rpc.request(peer, this.op, encoder.encode(JSON.stringify(request)), (outcome) =>
      done(readAnswer(outcome) as Response | null),
    );
  }
}
