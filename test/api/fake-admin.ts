/** Admin methods that respond with the example of their declaration. */
import { type Admin, METHODS } from '../../src/api/methods/table.js';

export function fakeAdmin(node: string, version: string): Admin {
  const examples = Object.values(METHODS).map(({ name, example }) => [name, (_, done) => done(example.result)]);
  return {
    ...Object.fromEntries(examples),
    'nodes.list': (_, done) =>
      done({ nodes: [{ ...METHODS['nodes.list'].example.result.nodes[0], node, self: true }], nextCursor: null }),
    version: (_, done) => done({ version, node }),
    'channels.get': ({ channel }, done) => done({ ...METHODS['channels.get'].example.result, channel }),
  };
}
