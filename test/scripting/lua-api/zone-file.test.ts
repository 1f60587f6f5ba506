import { join } from 'node:path';
import t from 'tap';
import { ignoresZoneFile } from '../../../src/scripting/lua-api/local-time.js';

const year = new Date().getFullYear();
const usesUtc =
  process.env.TZ === undefined && [0, 6].every((month) => new Date(year, month).getTimezoneOffset() === 0);

t.test('Time zone: a zone file counts as ignored only if it differs from UTC and TZ is unset', async (t) => {
  const rules = { utc: 'UTC0', gmt: '<+00>0', london: 'GMT0BST,M3.5.0/1,M10.5.0', tokyo: 'JST-9', empty: '' };
  const folder = t.testdir(
    Object.fromEntries(Object.entries(rules).map(([name, rule]) => [name, `TZif2\0\n${rule}\n`])),
  );
  const ignored = () => [...Object.keys(rules), 'missing'].filter((name) => ignoresZoneFile(join(folder, name)));
  t.strictSame(ignored(), usesUtc ? ['london', 'tokyo'] : []);
  const { TZ } = process.env;
  t.teardown(() => (TZ === undefined ? delete process.env.TZ : Object.assign(process.env, { TZ })));
  process.env.TZ = 'UTC';
  t.strictSame(ignored(), []);
});
