/** Forwards the steps of a cluster backup to the node that they name, so that the command needs only one API address. */
import type { Backplane } from '../../api/backplane.js';
import type { Admin, Handler } from '../../api/methods/table.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { type Codec, jsonCodec } from '../../core/peers/request.js';
import { MeshError } from '../../errors.js';
import { LocalSnapshots, type SnapshotDeps } from './local-snapshots.js';

/** A result, the reason why there is none, or null if the request should be repeated. */
type Reply<Result> = Result | string | null;

export interface SnapshotHandlers {
  readonly methods: Pick<Admin, `storage.snapshot.${'prepare' | 'take' | 'release'}`>;
  readonly read: Backplane['readSnapshot'];
}

const [BYTES, JSON_TEXT] = [0, 1];
const JSON_REPLY = jsonCodec<string | null>();

/** The first byte tells the bytes of a file from any other reply. */
const PART_CODEC: Codec<Reply<Uint8Array>> = {
  encode: (reply) =>
    Buffer.concat(
      reply instanceof Uint8Array
        ? [Uint8Array.of(BYTES), reply]
        : [Uint8Array.of(JSON_TEXT), JSON_REPLY.encode(reply)],
    ),
  decode: (bytes) => (bytes[0] === BYTES ? Buffer.from(bytes.subarray(1)) : JSON_REPLY.decode(bytes.subarray(1))),
};

/** Registers this node's request handlers. `deps` is undefined if the node has no data directory. */
export function serveSnapshots(mesh: Mesh, deps: SnapshotDeps | undefined): SnapshotHandlers {
  const local = deps && new LocalSnapshots(deps);

  function define<Params extends { readonly node: string }, Result extends object>(
    step: string,
    run: (snapshots: LocalSnapshots, params: Params) => Promise<Result | null>,
    response?: Codec<Reply<Result>>,
  ): Handler<Params, Result> {
    const request = mesh.cluster.defineRequest<Params, Reply<Result>>(
      { op: `storage.snapshot.${step}`, response },
      (params, reply) => {
        if (local === undefined) reply(`it has no data directory${mesh.storage.suggestNodes()}`);
        else run(local, params).then(reply, (error) => reply(local.reasonOf(error)));
      },
    );
    return (params, done, fail) =>
      request.send(params.node, params, (reply, failure) => {
        const refuse = (kind: MeshError['kind'], reason: string): void =>
          fail(new MeshError(kind, `cannot back up ${params.node}: ${reason}`));
        if (failure?.reason === 'no_such_node')
          refuse('not_ready', 'it has stopped or is not a member of the cluster; try again when it is running');
        else if (reply === null) refuse('not_ready', failure?.text ?? 'its disk has not finished the previous reads');
        else if (typeof reply === 'string') refuse('invalid_argument', reply);
        else done(reply);
      });
  }

  return {
    methods: {
      'storage.snapshot.prepare': define('prepare', (snapshots, params) => snapshots.prepare(params)),
      'storage.snapshot.take': define('take', (snapshots, params) => snapshots.take(params)),
      'storage.snapshot.release': define('release', (snapshots, params) => snapshots.release(params)),
    },
    read: define('read', (snapshots, params): Promise<Uint8Array | null> => snapshots.read(params), PART_CODEC),
  };
}
