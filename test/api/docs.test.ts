import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { API_METHODS } from '../../src/api/methods.js';
import { METHODS } from '../../src/api/websocket/connection.js';
import { settings } from '../../src/config/introspection.js';
import { documentedPath } from '../../src/config/renamed.js';
import { DROPS } from '../../src/core/drop-reasons.js';
import { EVENTS } from '../../src/core/events.js';
import { METRICS } from '../../src/core/metrics.js';
import { ERRORS } from '../../src/errors.js';

const doc = (name: string) => readFileSync(new URL(`../../docs/${name}`, import.meta.url), 'utf8');

t.test('docs/errors.md and the error table say the same, in both directions', async (t) => {
  const rows = [...doc('errors.md').matchAll(/^\| (\w+) \| (\d+) \| (\d+) \| (\w+) \| (.+) \|$/gm)].map((row) =>
    row.slice(1),
  );
  const table = Object.entries(ERRORS).map(([name, { code, status, grpc, cure }]) => [
    name,
    `${code}`,
    `${status}`,
    grpc,
    cure,
  ]);
  t.same(rows, table);
});

t.test('docs/api.md has a section for every method, and no other', async (t) => {
  const text = doc('api.md');
  const sections = [...text.matchAll(/^### (\S+)$/gm)].map((match) => match[1]);
  t.same(sections.sort(), [...METHODS.keys()].sort());
  for (const { http } of API_METHODS) {
    if (http !== null) t.ok(text.includes(`\`${http.verb} ${http.path.replace('*', '{channel}')}\``), http.path);
  }
});

t.test('docs/operations.md and the tables of drops and events say the same', async (t) => {
  const rows = (heading: string) => {
    const part = doc('operations.md').split(`### ${heading}\n`)[1]?.split(/^##/m)[0] ?? '';
    return [...part.matchAll(/^\| `(\w+)` \| (.+) \|$/gm)].map(([, name, text]) => `${name}: ${text}`);
  };
  t.same(
    rows('Reasons in drops_total'),
    Object.entries(DROPS).map(([reason, { what, cure }]) => `${reason}: ${what} | ${cure}`),
  );
  t.same(
    rows('Events'),
    Object.entries(EVENTS).map(([name, text]) => `${name}: ${text}`),
  );
});

/** Names with a dot that begin like a setting and are none: calls, what a script or a program has in its hand, and CONNMIX' own. */
const OTHERS = /^(presence\.(un)?follow|history\.\w+|node\.\w+|logging\.filename)$/;
/** A row of the Redis door's INFO is called like a metric. */
const METRIC = /\blumesh_(?!version)(\w+)/g;

t.test('settings, metrics, commands and their options are there as the documents name them', async (t) => {
  const paths = settings().flatMap(({ path }) => [path, documentedPath(path)].map((name) => name.split('.')));
  const known = new Set(paths.flatMap((parts) => parts.map((_, i) => parts.slice(0, i + 1).join('.'))));
  const sections = new Set(paths.map(([section]) => section));
  const program = readFileSync(new URL('../../src/cli/program.ts', import.meta.url), 'utf8');
  let names = 0;
  for (const file of readdirSync(new URL('../../docs/', import.meta.url)).filter((name) => name.endsWith('.md'))) {
    const missing = (name: string) => t.fail(`docs/${file} names ${name}, which is not there`);
    for (const [, name] of doc(file).matchAll(METRIC)) if (!(name in METRICS)) missing(`lumesh_${name}`);
    for (const [, block = '', inline = ''] of doc(file).matchAll(/^```\w*\n([\s\S]*?)^```|`([^`\n]+)`/gm)) {
      for (const [name] of inline.matchAll(/(?<![\w./:-])\w+(\[\])?(\.\w+(\[\])?)+(?![\w(/-])/g)) {
        const path = name.replaceAll('[]', '.0').replace(/\.0$/, '');
        if (!sections.has(path.split('.')[0]) || OTHERS.test(path)) continue;
        names++;
        if (!known.has(path)) missing(name);
      }
      for (const [, command, rest] of `${block}${inline}`.matchAll(/(?:^|\$ |npx )lumesh ([a-z]+)([^\n|]*)/gm)) {
        if (!new RegExp(`(command|client|list)\\('${command}'`).test(program)) missing(`lumesh ${command}`);
        for (const [option] of rest.matchAll(/--\w+/g)) if (!program.includes(`'${option}`)) missing(option);
      }
    }
  }
  t.ok(names > 100, `${names} settings`);
});
