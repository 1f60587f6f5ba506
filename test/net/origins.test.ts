import t from 'tap';
import { loadConfig } from '../../src/config/load.js';
import { matchesOrigin } from '../../src/net/origins.js';

/** A configured origin, the origins that match it, and those that do not. */
const CASES: readonly (readonly [string, string[], string[]])[] = [
  [
    'https://*.example.com',
    ['https://a.example.com', 'https://a.b.example.com'],
    [
      'https://example.com',
      'https://aexample.com',
      'http://a.example.com',
      'https://a.example.com:8443',
      'https://a.example.com.other.test',
      'https://other.test/.example.com',
      'null',
    ],
  ],
  [
    'HTTPS://App.Example.com:443/',
    ['https://app.example.com'],
    ['https://appxexample.com', 'https://app.example.com:80'],
  ],
  ['http://example.com', ['http://example.com:80', 'http://EXAMPLE.com'], ['https://example.com']],
  ['http://localhost:*', ['http://localhost', 'http://localhost:5173'], ['http://localhost.other.test']],
  ['https://pr-*.example.com', ['https://pr-12.example.com'], ['https://pr-1.a.example.com']],
  ['http://[::1]:3000', ['http://[::1]:3000'], ['http://[::1]', 'http://1:3000']],
  ['https://*.bücher.example', ['https://a.xn--bcher-kva.example'], ['https://a.bucher.example']],
  [
    'capacitor://localhost',
    ['capacitor://localhost'],
    ['http://localhost', 'tauri://localhost', 'capacitor://localhost:80'],
  ],
  ['chrome-extension://abcdef/', ['chrome-extension://abcdef'], ['chrome-extension://abcdeg']],
  ['moz-extension://*', ['moz-extension://0b1c-4d2e'], ['https://localhost', 'null']],
  ['com.example+app://main', ['com.example+app://main'], ['com-exampleapp://main']],
  ['file://', ['file://', 'FILE://'], ['file://host', 'null', 'https://file']],
  ['wss://push.example.com', ['wss://push.example.com:443', 'wss://push.example.com/'], ['https://push.example.com']],
  ['http://localhost/', ['http://localhost/', 'http://localhost'], ['http://localhost/a']],
  ['example.com:6790', ['example.com:6790'], ['http://example.com:6790', 'examplexcom:6790']],
  ['https://example.com/ws?v=1', ['https://example.com/ws?v=1'], ['https://example.com']],
  ['app://1', ['app://1'], ['app://2']],
  ['My App|null', ['My App|null'], ['null']],
];

t.test('matchesOrigin: supports wildcards, any letter case and default ports', async (t) => {
  for (const [pattern, matching, others] of CASES)
    t.strictSame(
      [...matching, ...others].filter((origin) => matchesOrigin([pattern], origin)),
      matching,
      pattern,
    );
  t.notOk(matchesOrigin([], ''));
});

t.test('origins: accepts the origin of any app, but not null or a misplaced wildcard', async (t) => {
  const load = (...origins: string[]) => loadConfig({ settings: { api: { origins }, servers: [{ origins }] } }).config;
  const valid = ['tauri://localhost', ...CASES.map(([pattern]) => pattern)];
  t.strictSame(load(...valid).servers[0].origins, valid);
  for (const invalid of ['null', 'NULL', '*', '*.example.com', '*://example.com', 'app://a/*'])
    t.throws(() => load(invalid), /servers\.0\.origins\.0.*an origin such as/, invalid);
});

t.test('origins: warns about an entry that no browser sends', async (t) => {
  const origins = ['file://', 'https://example.com/', 'wss://example.com', 'https://example.com/app', 'https://'];
  const { warnings } = loadConfig({ settings: { api: { origins: ['example.com'] }, servers: [{ origins }] } });
  t.match(warnings, [
    'api.origins lists "example.com"',
    ...origins.slice(2).map((entry) => `servers.0.origins lists "${entry}"`),
  ]);
});
