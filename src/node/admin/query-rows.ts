/** Builds the admin methods whose result is the rows of all nodes. */
import type { Mesh } from '../../core/mesh/mesh.js';

/** Registers a handler that returns this node's rows, and returns a function that gathers the rows of all nodes. */
export function queryRows<Row>(
  mesh: Mesh,
  op: string,
  localRows: () => readonly Row[],
): (params: unknown, done: (rows: Row[]) => void) => void {
  const request = mesh.defineRequest<null, readonly Row[]>({ op }, (_, respond) => respond(localRows()));
  return (_, done) =>
    request.sendToAll(null, (responses) => done([...responses.values()].flatMap((rows) => rows ?? [])));
}
