/** Checks that the generated types of the backend clients match the API. */
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { exactOpenApi } from '../../src/api/openapi/openapi.js';

t.test('lumesh-client: the generated types are up to date (npm run docs)', async (t) => {
  const { clientTypes } = await import(pathToFileURL('scripts/client-types.mjs').href);
  for (const [path, content] of Object.entries(clientTypes(exactOpenApi(''))))
    t.equal(readFileSync(path, 'utf8'), content, path);
});
