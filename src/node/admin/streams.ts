/** Lists and deletes resumable streams for the API. */
import type { Admin } from '../../api/methods/table.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { MeshError } from '../../errors.js';
import type { RetainedList } from './retained-list.js';

const NO_DISKS = 'streams need a data directory, but this node knows no node with storage.directory';

export function streamMethods(mesh: Mesh, listRetained: RetainedList): Pick<Admin, 'streams.list' | 'streams.delete'> {
  return {
    'streams.list': ({ prefix, cursor, limit }, done) =>
      listRetained({ of: 'streams', prefix, match: '', after: cursor, limit }, ({ items, nextCursor, warnings }) => {
        const streams = items.map(({ name, retained }) => ({ stream: name, bytes: retained!.bytes }));
        done({ streams, nextCursor, warnings });
      }),
    'streams.delete': ({ stream }, done, fail) => {
      if (mesh.storage.status() === null && mesh.cluster.membersWithDisks().length === 0)
        return fail(new MeshError('invalid_argument', NO_DISKS));
      mesh.streams.write(stream, { op: 'delete' }, new Uint8Array(), (result) => {
        if (result.outcome !== 'unavailable') return done({ deleted: result.outcome === 'written' });
        fail(new MeshError('not_ready', `the deletion of ${stream} was not confirmed: ${result.problem}`));
      });
    },
  };
}
