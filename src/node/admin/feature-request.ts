/** A JSON request to all nodes that belongs to a feature (core/features.ts), which older nodes must not receive. */
import type { Mesh } from '../../core/mesh/mesh.js';
import { requestAll } from '../../core/mesh/scatter-gather.js';
import { readAnswer } from '../../core/peers/json-requests.js';

/** `unconfirmed` lists the nodes that lack the feature or did not respond in time. */
type Done<Response> = (responses: ReadonlyMap<string, Response>, unconfirmed: string[]) => void;

/** Registers this node's handler, and returns a function that sends the request to every node with the feature. */
export function featureRequest<Request, Response extends object>(
  mesh: Mesh,
  feature: string,
  op: string,
  respond: (request: Request) => Response,
): (request: Request, done: Done<Response>) => void {
  const encode = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
  mesh.handle(op, (body, reply) => reply(true, encode(respond(JSON.parse(Buffer.from(body).toString())))));
  return (request, done) => {
    const nodes = [mesh.nodeId, ...mesh.members().map(({ nodeId }) => nodeId)].sort();
    const outdated = mesh.membersLacking(feature);
    const queried = nodes.filter((node) => node === mesh.nodeId || !outdated.includes(node));
    requestAll(
      mesh,
      op,
      encode(request),
      (outcomes) => {
        const responses = new Map<string, Response>();
        for (const [node, outcome] of outcomes) {
          const response = readAnswer(outcome) as Response | null;
          if (response !== null) responses.set(node, response);
        }
        done(
          responses,
          nodes.filter((node) => !responses.has(node)),
        );
      },
      queried,
    );
  };
}
