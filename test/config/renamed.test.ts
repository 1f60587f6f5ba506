import t from 'tap';
import { printConfig } from '../../src/cli/config-command.js';
import type { Settings } from '../../src/config/sources/settings.js';
import { loaderIn } from './loading.js';

const { load, errorOf } = loaderIn(t.testdir({}));

const url = 'http://127.0.0.1/';
const FORMER = {
  waitingBytes: 2048,
  cluster: { beginAlone: 'never' },
  lua: { farewellSeconds: 7 },
  presence: { listed: 8, changesUpTo: 9, webhooks: [{ url, giveUpSeconds: 10 }] },
  occupancy: { channels: ['a'], webhooks: [{ url, giveUpSeconds: 12 }] },
  api: { http: { maxHeadBytes: 4096, requestSeconds: 11 } },
  servers: [{ onSlow: 'drop', protocol: 'tcp' }],
};
const DOCUMENTED: Settings = {
  maxBufferedBytes: 2048,
  cluster: { bootstrap: 'never' },
  lua: { shutdownGraceSeconds: 7 },
  presence: { maxListSize: 8, maxMembersForEvents: 9, webhooks: [{ url, maxRetrySeconds: 10 }] },
  occupancy: { channels: ['a'], webhooks: [{ url, maxRetrySeconds: 12 }] },
  api: { http: { maxHeaderBytes: 4096, requestTimeoutSeconds: 11 } },
  servers: [{ slowConsumerPolicy: 'drop', protocol: 'tcp' }],
};

function leaves(value: unknown, path: readonly string[] = []): [string, string][] {
  if (typeof value !== 'object' || value === null) return [[path.join('.'), String(value)]];
  return Object.entries(value).flatMap(([key, child]) => leaves(child, [...path, key]));
}
const yaml = 'servers: [{}]';
const flagsOf = (settings: Settings) => leaves(settings).map(([path, value]) => `${path}=${value}`);
const envOf = (settings: Settings) =>
  Object.fromEntries(
    leaves(settings).map(([path, value]) => [`LUMESH_${path.replaceAll('.', '_').toUpperCase()}`, value]),
  );

t.test('renamed settings: the current names work in files, variables, flags and library settings', async (t) => {
  const expected = load({ settings: DOCUMENTED });
  t.has(expected, { ...DOCUMENTED, servers: [{ slowConsumerPolicy: 'drop', protocol: 'socket' }] });
  t.strictSame(load(JSON.stringify(DOCUMENTED)), expected);
  t.strictSame(load({ yaml, env: envOf(DOCUMENTED) }), expected);
  t.strictSame(load({ yaml, flags: flagsOf(DOCUMENTED) }), expected);
});

t.test('renamed settings: a removed name is an error that names its successor, in every source', async (t) => {
  const problemsOf = (input) =>
    errorOf(input)
      .problems.map(({ path, text }) => `${path}: ${text}`)
      .sort();
  const expected = (removed, current, show) =>
    removed
      .flatMap((name, i) => (name === current[i] ? [] : `${name}: this setting was renamed; use ${show(current[i])}`))
      .sort();
  const pathsOf = (settings) => leaves(settings).map(([path]) => path);
  const keys = expected(pathsOf(FORMER), pathsOf(DOCUMENTED), (path) => `"${path.split('.').at(-1)}"`);
  t.equal(keys.length, 10);
  for (const input of [JSON.stringify(FORMER), { settings: FORMER }, { yaml, flags: flagsOf(FORMER) }])
    t.strictSame(problemsOf(input), keys);
  const variables = expected(Object.keys(envOf(FORMER)), Object.keys(envOf(DOCUMENTED)), String);
  t.strictSame(problemsOf({ yaml, env: envOf(FORMER) }), variables);
  t.strictSame(problemsOf({ env: { LUMESH_WAITING_BYTES: '1' } }), [
    'LUMESH_WAITING_BYTES: this setting was renamed; use LUMESH_MAXBUFFEREDBYTES',
  ]);
  t.match(errorOf('onSlow: drop').message, /onSlow: unknown setting/);
});

t.test('renamed settings: protocol socket is accepted, and shown as tcp', async (t) => {
  t.match(errorOf('servers: [{ protocol: udp }]').message, /one of websocket, tcp, centrifuge/);
  const settings: Settings = { ...DOCUMENTED, servers: [{ protocol: 'socket' }] };
  const lines: string[] = [];
  printConfig({ settings }, false, (text) => lines.push(text));
  const printed = lines.join('\n');
  t.strictSame(load(printed), load({ settings }));
  t.match(printed, /protocol: tcp/);
});
