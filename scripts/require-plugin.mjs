/**
 * An esbuild plugin that loads built-in modules and the given CommonJS packages with `require`, because `import` costs
 * more. To find the exports of a CommonJS package, Node.js parses it a second time. It also reads every export of a
 * built-in module, and reading `WebSocket` from node:http loads the whole `fetch` implementation.
 */
import { isBuiltin } from 'node:module';

/** Defines the `require` that the plugin's output calls. */
export const REQUIRE_BANNER =
  "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);";

export function loadWithRequire(packages = []) {
  const isRequired = (path) => isBuiltin(path) || packages.some((name) => `${path}/`.startsWith(`${name}/`));
  return {
    name: 'load-with-require',
    setup(bundler) {
      bundler.onResolve({ filter: /^[^./]/ }, ({ path, kind, namespace }) => {
        if (namespace === 'required') return { path, external: true };
        if (kind === 'import-statement' && isRequired(path)) return { path, namespace: 'required' };
      });
      bundler.onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
        contents: `module.exports = require(${JSON.stringify(path)});`,
      }));
    },
  };
}
