/**
 * `lumesh migrate connmix.yaml > lumesh.yaml`: converts a CONNMIX configuration and adds a comment to each changed key.
 * It also reports, on standard error, any unsupported functions that the scripts use. Nothing is printed until the
 * whole file is validated.
 *
 * A Centrifugo 6 configuration is recognized by its sections and converted by centrifugo-config.ts.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import { Document, isAlias, isMap, isNode, isScalar, LineCounter, parseDocument } from 'yaml';
import { ConfigError } from '../../config/errors.js';
import { loadConfig } from '../../config/load.js';
import type { Config } from '../../config/schema.js';
import { checkJsonSyntax } from '../../config/sources/yaml.js';
import { isLoopback } from '../../config/validation/cross-validation.js';
import { CommandError, EXIT } from '../exit.js';
import { convertCentrifugoConfig, isCentrifugoConfig, isOldCentrifugoConfig } from './centrifugo-config.js';
import { type ConversionContext, currentKeyName, isSingle, KEYS } from './connmix-keys.js';
import { comment } from './yaml-comments.js';

type Print = (text: string) => void;

const UNKNOWN_KEY = 'not a known CONNMIX 1.0 key';

interface ConvertedSetting {
  /** The path in the lumesh configuration, such as `servers.0.port`. */
  readonly path: string;
  readonly value: unknown;
  /** The path as written in the source file. */
  readonly from: string;
  readonly line: number;
  readonly why: string | undefined;
}

interface DroppedSetting {
  readonly from: string;
  readonly value: unknown;
  readonly why: string;
}

interface Leaf {
  readonly path: string;
  readonly value: unknown;
  readonly line: number;
}

/** Sends the converted file to `print` and diagnostics to `printError`. Script paths are made relative to `folder`. */
export async function migrate(file: string, print: Print, printError: Print, folder = process.cwd()): Promise<void> {
  if (file.endsWith('.toml')) throw unreadable(file, 'TOML is not supported; convert the file to JSON or YAML');
  const leaves = read(file);
  const paths = leaves.map(({ path }) => path);
  if (paths.some((path) => path.startsWith('appManager.')))
    throw unreadable(
      file,
      'this configuration is for soketi; docs/compatibility/pusher.md shows how to define its apps',
    );
  if (isCentrifugoConfig(paths)) return migrateCentrifugo(file, leaves, print, printError);
  if (isOldCentrifugoConfig(paths))
    throw unreadable(file, 'this configuration is for Centrifugo 5 or earlier; upgrade it to version 6 first');
  const { converted, dropped } = translate(leaves, dirname(file), folder);
  const unknown = dropped.filter(({ why }) => why === UNKNOWN_KEY).map(({ from }) => from);
  if (converted.length === 0 && unknown.length === dropped.length)
    throw unreadable(file, 'expected a CONNMIX or Centrifugo 6 configuration, but found no setting to convert');
  const config = check(converted, file);
  const { checkScript } = await import('../../node/checks/check-script.js');
  const diagnostics: string[] = [];
  let failed = 0;
  // A listener without an entry uses a bundled script.
  const servers = config.servers.filter(({ entry }) => entry !== '');
  for (const server of servers) {
    const { problem, missing } = await checkScript(config.lua, server, resolve(folder, server.entry));
    if (problem !== null) failed++;
    diagnostics.push(problem === null ? `${server.entry}: loaded successfully` : `${server.entry}: ${problem}`);
    for (const name of missing) diagnostics.push(`  ${name} is not available`);
  }
  print(written(file, converted, dropped));
  for (const line of diagnostics) printError(line);
  if (failed > 0)
    throw new CommandError(EXIT.refused, `${failed} of ${servers.length} scripts failed to load; see the errors above`);
  failIfIncomplete(file, unknown);
}

/** The output is still useful, but a misspelled key may have been a restriction. */
function failIfIncomplete(file: string, unknown: readonly string[]): void {
  if (unknown.length === 0) return;
  throw new CommandError(
    EXIT.refused,
    `the output is incomplete, because these keys were not understood: ${unknown.join(', ')}; correct or remove them in ${file}`,
  );
}

function migrateCentrifugo(file: string, leaves: readonly Leaf[], print: Print, printError: Print): void {
  const { settings, dropped, unknown, warnings } = convertCentrifugoConfig(
    new Map(leaves.map(({ path, value }) => [path, value])),
  );
  const sections = Object.entries(settings).map(([path, value]) => ({
    path,
    value,
    from: '',
    line: 0,
    why: undefined,
  }));
  check(sections, file);
  const report = [
    ...(dropped.size > 0 ? ['Not converted:'] : []),
    ...[...dropped].map(([path, { text }]) => `  ${path}: ${text}`),
    'Review before you start lumesh:',
    ...warnings.map(({ text }) => `  ${text}`),
    '  Settings from CENTRIFUGO_* environment variables and command-line flags are not converted.',
  ];
  const document = new Document(settings);
  document.commentBefore = [`Converted from ${file} by \`lumesh migrate\`.`, '', ...report]
    .join('\n')
    .replace(/^(?=.)/gm, ' ');
  print(document.toString({ lineWidth: 0 }).trimEnd());
  for (const line of report) printError(line);
  failIfIncomplete(file, unknown);
}

/** Returns every value in the file with its path and line number. */
function read(file: string): Leaf[] {
  const lines = new LineCounter();
  const document = parsed(file, lines);
  const [error] = document.errors;
  if (error !== undefined) {
    const line = error.linePos?.[0].line ?? 1;
    throw unreadable(file, `line ${line}: ${error.message.split('\n')[0]}`);
  }
  if (!isMap(document.contents)) throw unreadable(file, 'line 1: expected "name: value"');
  const leaves: Leaf[] = [];
  const walk = (given: unknown, path: readonly string[], line: number): void => {
    const node = isAlias(given) ? given.resolve(document) : given;
    const at = isNode(node) && node.range ? lines.linePos(node.range[0]).line : line;
    const value = isNode(node) ? node.toJS(document) : node;
    // A server's `options` list is copied as a whole. Everything else is converted key by key.
    if (path.at(-1) === 'options' || value === null || typeof value !== 'object') {
      leaves.push({ path: path.join('.'), value, line: at });
    } else if (isMap(node)) {
      for (const { key, value } of node.items) {
        const keyLine = isNode(key) && key.range ? lines.linePos(key.range[0]).line : at;
        walk(value, [...path, String(isScalar(key) ? key.value : key)], keyLine);
      }
    } else if (Array.isArray(value) && value.every((item) => typeof item !== 'object')) {
      leaves.push({ path: path.join('.'), value, line: at });
    } else {
      const { items } = node as unknown as { items: readonly unknown[] };
      items.forEach((item, i) => walk(item, [...path, String(i)], at));
    }
  };
  walk(document.contents, [], 1);
  return leaves;
}

function parsed(file: string, lineCounter: LineCounter): Document {
  try {
    const text = readFileSync(file, 'utf8');
    const document = parseDocument(text, { lineCounter });
    checkJsonSyntax(text, { isValidYaml: document.errors.length === 0 });
    // This throws if an alias has no anchor.
    document.toJS();
    return document;
  } catch (error) {
    throw unreadable(file, (error as Error).message);
  }
}

function unreadable(file: string, what: string): CommandError {
  return new CommandError(EXIT.usage, `${file}: ${what}; nothing was written`);
}

function translate(
  leaves: readonly Leaf[],
  from: string,
  folder: string,
): { converted: ConvertedSetting[]; dropped: DroppedSetting[] } {
  const byPath = new Map(leaves.map((leaf) => [currentKeyName(leaf.path), leaf]));
  const value = (path: string) => byPath.get(path)?.value;
  const context: ConversionContext = {
    hasUsers: leaves.some(({ path }) => /^access\.users\.\d/.test(path)),
    isSingle: isSingle(value('engine.centerRegistry')),
    peersPort: Number(value('engine.meshPoint.port') ?? 6788),
  };
  const converted: ConvertedSetting[] = [];
  const dropped: DroppedSetting[] = [];
  for (const { path: written, value, line } of leaves) {
    // Before 1.0.3, CONNMIX had a single Redis server instead of a list.
    const path = currentKeyName(written).replace(/^engine\.luavm\.redis\.(?!\d)/, 'engine.luavm.redis.0.');
    const indexes = path.match(/(?<=\.)\d+(?=\.)/g) ?? [];
    const key = path.replace(/\.\d+(?=\.)/g, '.*');
    const rule = Object.hasOwn(KEYS, key) ? KEYS[key] : undefined;
    if (isEmpty(value)) continue;
    const outcome = rule?.(value, context) ?? { dropped: UNKNOWN_KEY };
    if ('dropped' in outcome) dropped.push({ from: written, value, why: outcome.dropped });
    else {
      const to = indexes.reduce((text, index) => text.replace('*', index), outcome.to);
      converted.push({ path: to, value: outcome.value ?? value, from: written, line, why: outcome.why });
    }
  }
  return { converted: [...reconcile(converted, from, folder), ...additions(converted)], dropped };
}

/** Returns true for an empty value, such as `password:` or `users:`, which needs no conversion. */
function isEmpty(value: unknown): boolean {
  return value === null || value === '' || (Array.isArray(value) && value.length === 0);
}

/** Keeps only the shortest reload interval of all servers, and makes script paths relative to the output directory. */
function reconcile(converted: readonly ConvertedSetting[], from: string, folder: string): ConvertedSetting[] {
  const seconds = converted.filter(({ path }) => path === 'lua.reloadSeconds');
  const least = seconds.reduce<ConvertedSetting | null>(
    (a, b) => (a === null || Number(b.value) < Number(a.value) ? b : a),
    null,
  );
  return converted
    .filter((one) => one.path !== 'lua.reloadSeconds' || one === least)
    .map((one) => {
      if (!/^servers\.\d+\.entry$/.test(one.path)) return one;
      const entry = String(one.value);
      // CONNMIX resolves paths from the parent of conf/.
      const found = [from, resolve(from, '..'), folder].map((base) => resolve(base, entry)).find(existsSync);
      if (found === undefined) return { ...one, why: 'script not found; the path is relative to this file' };
      const path = relative(folder, found);
      return path === entry ? one : { ...one, value: path, why: `was ${entry}; paths are relative to this file` };
    });
}

/** Returns the settings that lumesh requires but the source file lacks. */
function additions(converted: readonly ConvertedSetting[]): ConvertedSetting[] {
  const add = (path: string, value: unknown, why: string): ConvertedSetting => ({
    path,
    value,
    from: '',
    line: 0,
    why,
  });
  const added: ConvertedSetting[] = [];
  const has = (path: string) => converted.find((one) => one.path === path);
  const isExposed = (path: string): boolean => !isLoopback(String(has(path)?.value ?? 'localhost'));
  if (isExposed('api.bind'))
    added.push(
      add('access.metrics', 'users', '/metrics names channels, so it needs a login; set open to serve it to anyone'),
      add('access.health', 'open', 'load balancers check /readyz without a login'),
    );
  if (
    (isExposed('api.bind') || isExposed('cluster.bind')) &&
    !converted.some(({ path }) => path.startsWith('servers.'))
  )
    added.push(add('servers', [], 'the file has no engine.servers, so the node accepts no clients'));
  if (isExposed('cluster.bind')) {
    const secret = randomBytes(24).toString('base64url');
    added.push(
      add(
        'cluster.secret',
        secret,
        'randomly generated; nodes use it to authenticate each other, so it must be the same on all nodes',
      ),
    );
  }
  for (const { path } of converted) {
    const server = /^servers\.\d+(?=\.entry$)/.exec(path)?.[0];
    if (server !== undefined && !has(`${server}.protocol`)) {
      added.push(add(`${server}.protocol`, 'socket', 'before CONNMIX 1.0.3, all protocols were implemented in Lua'));
    }
  }
  return added;
}

/** Validates the converted settings and reports errors with the source file's keys and line numbers. */
function check(converted: readonly ConvertedSetting[], file: string): Config {
  try {
    return loadConfig({ settings: treeOf(converted) }).config;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const texts = error.problems.map(({ path, text }) => {
      const one = converted.find((one) => one.path === path || path.startsWith(`${one.path}.`));
      return one === undefined || one.line === 0 ? `  ${path}: ${text}` : `  line ${one.line}: ${one.from}: ${text}`;
    });
    throw new CommandError(EXIT.usage, `cannot convert ${file}; nothing was written:\n${texts.join('\n')}`);
  }
}

function treeOf(converted: readonly ConvertedSetting[]): Record<string, unknown> {
  const tree: Record<string, unknown> = {};
  for (const { path, value } of converted) {
    const parts = path.split('.');
    let at = tree;
    parts.slice(0, -1).forEach((part, i) => {
      at[part] ??= /^\d+$/.test(parts[i + 1]) ? [] : {};
      at = at[part] as Record<string, unknown>;
    });
    at[parts[parts.length - 1]] = value;
  }
  return tree;
}

function written(file: string, converted: readonly ConvertedSetting[], dropped: readonly DroppedSetting[]): string {
  const document = new Document(treeOf(converted));
  const comments = new Map(converted.flatMap(({ path, why }) => (why === undefined ? [] : [[path, why] as const])));
  comment(document.contents, '', comments);
  const head = [
    `# Converted from ${file} by \`lumesh migrate\`. Other settings use their defaults; see \`lumesh config print\`.`,
    ...(dropped.length > 0 ? ['#', '# Not converted:'] : []),
    ...dropped.map(({ from, value, why }) => `#   ${from}: ${shown(from, value)} (${why})`),
  ];
  return `${head.join('\n')}\n\n${document.toString({ lineWidth: 0 }).trimEnd()}`;
}

function shown(path: string, value: unknown): string {
  return /password|secret|token|key|activationCode/i.test(path) ? '…' : JSON.stringify(value);
}
