/** Checks that the public names of release 0.1.0 still exist. Every list comes from the baseline build. */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import { loadConfig } from '../../src/config/load.js';
import type * as Library from '../../src/index.js';
import { Cluster } from '../processes/cluster.js';
import { MAIN, NODE } from '../program.js';
import { BASELINE, baselineMissing, buildBaseline, CHECKOUT } from './baseline.js';

const options = { skip: baselineMissing };

const matches = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map((match) => match[1]);
const read = (root: string, path: string): string => readFileSync(join(root, path), 'utf8');

function run(program: string, args: readonly string[], env: Record<string, string> = {}): string {
  return execFileSync(NODE, [program, ...args], { encoding: 'utf8', env });
}

/** `example` is a known name of the baseline. It proves that the list was extracted correctly. */
function assertKept(t: Test, before: readonly string[], now: readonly string[], example: string): void {
  t.ok(before.includes(example), `the ${before.length} names of the baseline include ${example}`);
  t.strictSame(
    before.filter((name) => !now.includes(name)),
    [],
    'none was removed',
  );
}

const settingsOf = (program: string): string[] => matches(run(program, ['config', 'docs']), /^\| `([\w.]+)` \|/gm);

/** A recognized setting can still have an invalid value, so only a problem that calls the name unknown counts. */
function isSetting(path: string): boolean {
  try {
    loadConfig({ flags: [`${path}=1`] });
    return true;
  } catch (error) {
    return !(error as Library.ConfigError).problems.some(({ text }) =>
      /unknown|no such setting|not a setting/i.test(text),
    );
  }
}

t.test('Compatibility: the settings of 0.1.0 exist', options, async (t) => {
  const baseline = buildBaseline();
  const settings = settingsOf(baseline);
  t.notOk(isSetting('cluster.noSuchSetting'));
  assertKept(t, settings, settings.filter(isSetting), 'cluster.seeds');
  const folder = t.testdir({ 'lumesh.yaml': run(baseline, ['config', 'print']) });
  t.doesNotThrow(() => run(MAIN, ['config', 'check', join(folder, 'lumesh.yaml')]), 'its printed file is accepted');
});

t.test('Compatibility: the environment variables of 0.1.0 are recognized', options, async (t) => {
  const variables = settingsOf(buildBaseline()).map(
    (path) => `LUMESH_${path.replace(/[A-Z]/g, '_$&').replaceAll('.', '_').toUpperCase()}`,
  );
  variables.push(...matches(read(BASELINE, 'src/config/load.ts').match(/OTHER_VARIABLES = [^;]*/)![0], /'(\w+)'/g));
  // An invalid value is reported under the path of its setting, and an unknown variable under its own name.
  const isRecognized = (name: string): boolean => {
    try {
      loadConfig({ env: { [name]: '1' } });
      return true;
    } catch (error) {
      return (error as Library.ConfigError).problems.every(({ path }) => path !== name);
    }
  };
  t.notOk(isRecognized('LUMESH_CLUSTER_NO_SUCH_SETTING'));
  assertKept(t, variables, variables.filter(isRecognized), 'LUMESH_CLUSTER_SECRET_FILE');
});

/** Lists the subcommands, flags and environment variables in the help of a command, recursively. */
function commandLine(program: string, command: readonly string[] = []): string[] {
  const help = run(program, [...command, '--help']);
  const flags = matches(help, /^ {2}(-\w, --[\w-]+|--?[\w-]+)/gm).flatMap((names) => names.split(', '));
  const section = help.match(/^Commands:\n((?: .*\n)+)/m)?.[1] ?? '';
  const subcommands = matches(section, /^ {2}([a-z][\w-]*)/gm).filter((name) => name !== 'help');
  return [
    ...[...flags, ...matches(help, /\b(LUMESH_\w+)/g)].map((name) => [...command, name].join(' ')),
    ...subcommands.flatMap((name) => commandLine(program, [...command, name])),
  ];
}

/** Detects a flag that the help no longer lists. The parser reports the first unknown option and does not run the command. */
function isHiddenFlag(entry: string): boolean {
  const args = [MAIN, ...entry.split(' '), '1', '--no-such-flag'];
  const { stderr } = spawnSync(NODE, args, { encoding: 'utf8', env: {} });
  return /(^| )-/.test(entry) && stderr.includes("unknown option '--no-such-flag'");
}

t.test('Compatibility: the commands and flags of 0.1.0 exist', options, async (t) => {
  const [before, listed] = [commandLine(buildBaseline()), commandLine(MAIN)];
  t.notOk(isHiddenFlag('top --never-existed'));
  const accepted = before.filter((entry) => listed.includes(entry) || isHiddenFlag(entry));
  assertKept(t, before, accepted, 'config print --set');
});

/** A script that answers with the global names, and with those of the documented names and modules that resolve. */
function luaProbe(): string {
  const documented = matches(read(BASELINE, 'docs/lua.md'), /^#### ((?:conn:)?[\w.]+)$/gm);
  const modules = readdirSync(join(BASELINE, 'lua'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.lua') && !path.startsWith('entry.'))
    .map((path) => path.slice(0, -'.lua'.length).replaceAll('/', '.'));
  return `
    local names = {}
    local function walk(prefix, value, depth)
      names[#names + 1] = prefix
      if type(value) ~= "table" or depth == 0 or value == _G or value == package then return end
      for key, child in pairs(value) do
        if type(key) == "string" then walk(prefix .. "." .. key, child, depth - 1) end
      end
    end
    for name, value in pairs(_G) do walk(name, value, 3) end
    for name in ("${modules.join(' ')}"):gmatch("%S+") do
      local ok, module = pcall(require, name)
      if ok then walk("require " .. name, module, 1) end
    end
    function on_message()
      local conn = mix.websocket()
      for name in ("${documented.join(' ')}"):gmatch("%S+") do
        local value = _G
        for part in name:gmatch("[%w_]+") do value = part == "conn" and conn or value and value[part] end
        if value ~= nil then names[#names + 1] = name end
      end
      conn:send(table.concat(names, ","))
    end`;
}

async function inspectNode(t: Test, program: string, script: string) {
  const cluster = await Cluster.start(1, [`servers.0.entry=${script}`], { program });
  t.teardown(() => cluster.stop());
  const { api, clients } = cluster.nodes[0].addresses;
  const socket = new WebSocket(`ws://${clients[0]}/`).on('error', () => {});
  await once(socket, 'open');
  socket.send('names');
  const lua = String((await once(socket, 'message'))[0]).split(',');
  const { paths } = (await (await fetch(`http://${api}/openapi.json`)).json()) as { paths: Record<string, object> };
  const exposition = await (await fetch(`http://${api}/metrics`)).text();
  socket.terminate();
  return {
    lua,
    routes: Object.entries(paths).flatMap(([path, item]) => Object.keys(item).map((method) => `${method} ${path}`)),
    metrics: matches(exposition, /^# TYPE (.+)$/gm),
  };
}

t.test('Compatibility: the routes, metrics and Lua names of 0.1.0 exist', options, async (t) => {
  const baseline = buildBaseline();
  const script = join(t.testdir({ 'probe.lua': luaProbe() }), 'probe.lua');
  const [before, now] = await Promise.all([inspectNode(t, baseline, script), inspectNode(t, MAIN, script)]);
  assertKept(t, before.routes, now.routes, 'post /v1/mesh/publish');
  assertKept(t, before.metrics, now.metrics, 'lumesh_publishes_total counter');
  assertKept(t, before.lua, now.lua, 'conn:subscribe');
  t.ok(before.lua.includes('require protocols.websocket.input'), 'the Lua names include those of modules');
});

t.test('Compatibility: the gRPC methods of 0.1.0 exist', options, async (t) => {
  buildBaseline();
  const methods = (root: string): string[] =>
    readdirSync(join(BASELINE, 'proto')).flatMap((file) =>
      matches(read(root, `proto/${file}`), /^\s*rpc (\w+)/gm).map((name) => `${file} ${name}`),
    );
  assertKept(t, methods(BASELINE), methods(CHECKOUT), 'lumesh.proto Publish');
});

async function libraryNames(root: string): Promise<string[]> {
  const library: typeof Library = await import(pathToFileURL(join(root, 'dist/index.js')).href);
  const node = await library.createNode({ cluster: { port: 0 }, servers: [] }, { log: false, api: false });
  await node.close();
  const source = read(root, 'src/index.ts');
  const reexported = matches(source, /^export (?:type )?\{([^}]*)\}/gm).flatMap((list) =>
    matches(list, /(\w+)\s*(?:,|$)/g),
  );
  return [
    ...Object.keys(library).map((name) => `value ${name}`),
    ...Object.keys(node).map((name) => `node.${name}`),
    ...matches(source, /^export (?:interface|type) (\w+)/gm),
    ...reexported,
  ];
}

t.test('Compatibility: the library exports, types and node methods of 0.1.0 exist', options, async (t) => {
  buildBaseline();
  assertKept(t, await libraryNames(BASELINE), await libraryNames(CHECKOUT), 'node.publish');
});
