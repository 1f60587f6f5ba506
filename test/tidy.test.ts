/**
 * The rules of the house as tests: who may import whom, what the core may not touch, how long a file may be, which words are
 * not used as names. Each failure says what to do instead. Source of the rules: docs/contributing.md.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import ts from 'typescript';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

interface Source {
  /** Path from the repository's root, such as src/core/mesh/mesh.ts. */
  readonly path: string;
  readonly text: string;
  readonly tree: ts.SourceFile;
}

const parsed = new Map<string, Source[]>();

function sources(folder: string, extension = '.ts'): Source[] {
  const key = `${folder}/*${extension}`;
  const found = parsed.get(key) ?? parse(folder, extension);
  parsed.set(key, found);
  return found;
}

function parse(folder: string, extension: string): Source[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(extension))
    .map((name) => {
      const path = join(folder, name);
      const text = readFileSync(join(root, path), 'utf8');
      return { path, text, tree: ts.createSourceFile(path, text, ts.ScriptTarget.ES2022, true) };
    });
}

const src = sources('src');

/** The other top-level parts of src/ that each part may import. */
const SHARED = ['core', 'wire', 'errors', 'config', 'net', 'jwt', 'access', 'runtime', 'flow-control'];
const SERVICES = ['peer-transport', 'gateway', 'scripting', 'api', 'adapters', 'observability'];
const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  main: ['cli'],
  index: ['library', 'node', 'core', 'config', 'errors', 'api'],
  library: ['node', 'core', 'config', 'errors', 'api'],
  cli: ['library', 'node', 'sim', 'observability', 'config', 'errors', 'runtime'],
  node: [...SHARED, ...SERVICES, 'console'],
  core: ['errors'],
  wire: ['core', 'errors', 'runtime'],
  config: ['errors', 'net', 'runtime'],
  errors: [],
  net: ['errors'],
  jwt: ['core', 'net'],
  access: ['core', 'config', 'errors', 'jwt', 'net'],
  runtime: ['core'],
  'flow-control': ['core', 'errors', 'runtime'],
  'webassembly.d': [],
  console: ['core', 'runtime'],
  sim: SHARED,
  ...Object.fromEntries(SERVICES.map((part) => [part, SHARED])),
  adapters: [...SHARED, 'gateway', 'api', 'scripting'],
};

/** The part of src/ that a path belongs to: its folder, or its file name at the top. */
function partOf(path: string): string {
  return relative('src', path).split('/')[0].replace(/\.ts$/, '');
}

function importsOf({ tree }: Source, { includeTypes = true } = {}): string[] {
  const found: string[] = [];
  const visit = (node: ts.Node): void => {
    if (!includeTypes && ts.isImportDeclaration(node) && node.importClause?.isTypeOnly) return;
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier) {
      found.push((node.moduleSpecifier as ts.StringLiteral).text);
    }
    if (
      ts.isCallExpression(node) &&
      node.expression.kind === ts.SyntaxKind.ImportKeyword &&
      node.arguments.length > 0
    ) {
      found.push(node.arguments[0].getText(tree).replace(/['"]/g, ''));
    }
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return found;
}

t.test('every part imports only what it may', async (t) => {
  for (const source of src) {
    const part = partOf(source.path);
    const allowed = ALLOWED[part];
    t.ok(
      allowed,
      `${source.path}: "${part}" is no part of src/; put it into one, or add the part to docs/architecture.md and to this test`,
    );
    for (const name of importsOf(source)) {
      if (!name.startsWith('.')) continue;
      const target = partOf(join(dirname(source.path), name.replace(/\.js$/, '.ts')));
      if (target !== part && !allowed?.includes(target)) {
        t.fail(
          `${source.path} imports ${target}: ask for a role (an interface beside you) and let node/build.ts connect the two`,
        );
      }
    }
  }
});

/** The source files that a file imports, as paths from the repository's root. */
function targetsOf(source: Source, { includeTypes = true } = {}): string[] {
  return importsOf(source, { includeTypes })
    .filter((name) => name.startsWith('.'))
    .map((name) => join(dirname(source.path), name.replace(/\.js$/, '.ts')));
}

t.test('no file imports itself by way of others', async (t) => {
  // `import type` is erased at compile time, so classes that work together may refer to each other's types.
  const imports = new Map(src.map((source) => [source.path, targetsOf(source, { includeTypes: false })]));
  /** Files that are on no circle. */
  const clear = new Set<string>();
  const walk = (path: string, way: readonly string[]): void => {
    if (clear.has(path)) return;
    const start = way.indexOf(path);
    if (start >= 0) {
      t.fail(
        `${[...way.slice(start), path].join(' → ')}: put the shape that both need beside the lower one, or ask for a role`,
      );
      return;
    }
    for (const target of imports.get(path) ?? []) walk(target, [...way, path]);
    clear.add(path);
  };
  for (const path of imports.keys()) walk(path, []);
});

/** What a file takes from others by name, as `src/net/listen.ts listenOn`; `src/net/listen.ts *` where it takes a whole module. */
function taken({ path, tree }: Source): string[] {
  const found: string[] = [];
  const take = (module: ts.Node, names: readonly string[]): void => {
    if (!ts.isStringLiteral(module) || !module.text.startsWith('.')) return;
    const target = join(dirname(path), module.text.replace(/\.js$/, '.ts')).replace(/^dist\//, '');
    for (const name of names) found.push(`${target} ${name}`);
  };
  const visit = (node: ts.Node): void => {
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier) {
      const names = ts.isImportDeclaration(node) ? node.importClause?.namedBindings : node.exportClause;
      const isList = names !== undefined && (ts.isNamedImports(names) || ts.isNamedExports(names));
      take(
        node.moduleSpecifier,
        isList ? names.elements.map(({ name, propertyName }) => (propertyName ?? name).text) : ['*'],
      );
    }
    if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword)
      take(node.arguments[0], ['*']);
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return found;
}

/** The names that a file exports by declaring them. */
function exported({ tree }: Source): { name: string; isType: boolean }[] {
  return tree.statements
    .filter(
      (statement) =>
        ts.canHaveModifiers(statement) &&
        ts.getModifiers(statement)?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword),
    )
    .flatMap((statement) => {
      const isType = ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement);
      const declared = ts.isVariableStatement(statement) ? statement.declarationList.declarations : [statement];
      return declared.map((one) => ({ name: (one as ts.NamedDeclaration).name?.getText(tree) ?? '', isType }));
    });
}

t.test('what is exported is imported somewhere', async (t) => {
  const uses = new Set([...src, ...sources('test'), ...sources('bench', '.mjs')].flatMap(taken));
  for (const source of src.filter(({ path }) => path !== 'src/index.ts' && !uses.has(`${path} *`))) {
    for (const { name, isType } of exported(source)) {
      // The shape of what an exported function takes or returns may be exported with it.
      const isOwnShape = isType && (source.text.match(new RegExp(`\\b${name}\\b`, 'g')) ?? []).length > 1;
      if (!isOwnShape && !uses.has(`${source.path} ${name}`))
        t.fail(`${source.path} exports ${name}, which nobody imports: take "export" away, or all of it`);
    }
  }
});

/** The folders of the core, and what each may import of the others; all may import the words beside them, which import words only. */
const CORE_FOLDERS: Readonly<Record<string, readonly string[]>> = {
  shared: [],
  membership: [],
  peers: ['membership'],
  routing: ['membership', 'peers'],
  history: ['membership', 'peers', 'routing'],
  presence: ['membership', 'peers', 'routing', 'history'],
  idempotency: ['membership', 'peers'],
  mesh: ['membership', 'peers', 'routing', 'history', 'presence', 'idempotency'],
};

t.test('in the core, imports run one way: mesh, routing, peers, membership, words', async (t) => {
  const folderOf = (path: string): string => {
    const [name, ...rest] = relative('src/core', path).split('/');
    return rest.length > 0 && name !== 'frames' && name !== 'util' ? name : 'shared';
  };
  for (const source of src.filter((s) => partOf(s.path) === 'core')) {
    const folder = folderOf(source.path);
    for (const target of targetsOf(source, { includeTypes: false }).filter((path) => partOf(path) === 'core')) {
      const other = folderOf(target);
      const allowed = other === folder || other === 'shared' || CORE_FOLDERS[folder]?.includes(other);
      if (!allowed) t.fail(`${source.path} imports ${target}: ask for a role, and let components.ts connect the two`);
    }
  }
});

/** Globals and methods that would make the core nondeterministic or asynchronous, each with its replacement. */
const CORE_BANS: readonly (readonly [RegExp, string])[] = [
  [/^Date$/, 'Clock.now()'],
  [/^Math\.random$/, 'the Random port'],
  [/^(setTimeout|setInterval|setImmediate|queueMicrotask)$/, 'Clock.after() or Clock.defer()'],
  [/^(performance|process|console|crypto)\.|^(globalThis|fetch)$/, 'a port'],
  [/^(async|await|Promise)$/, 'a callback'],
  [/\.(localeCompare|toLocale\w+)$|^Intl$/, 'a comparison with < and >'],
];

/** Packages that the core may import, because they do no I/O. */
const CORE_PACKAGES = ['hashring', 'node:zlib'];

/** Returns every banned identifier, property access and keyword in a syntax tree. */
function impurities(tree: ts.SourceFile): string[] {
  const found: string[] = [];
  const visit = (node: ts.Node): void => {
    const isPropertyName = (node.parent as ts.NamedDeclaration | undefined)?.name === node;
    let text = '';
    if (ts.isIdentifier(node) && !isPropertyName) text = node.text;
    else if (ts.isPropertyAccessExpression(node)) text = node.getText(tree);
    else if (node.kind === ts.SyntaxKind.AsyncKeyword) text = 'async';
    else if (ts.isAwaitExpression(node)) text = 'await';
    const ban = CORE_BANS.find(([pattern]) => pattern.test(text));
    if (ban) found.push(`${tree.fileName} uses ${text}; use ${ban[1]}`);
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return found;
}

t.test('Core: does no I/O and uses no clock, randomness or promises', async (t) => {
  const core = src.filter(({ path }) => partOf(path) === 'core');
  const packages = core
    .flatMap((source) => importsOf(source))
    .filter((name) => !name.startsWith('.') && !CORE_PACKAGES.includes(name));
  t.strictSame(packages, []);
  t.strictSame(
    core.flatMap(({ tree }) => impurities(tree)),
    [],
  );
});

t.test('Core: the purity check sees code after and inside template literals', async (t) => {
  // biome-ignore lint/suspicious/noTemplateCurlyInString: the string is source code.
  const text = 'const a = `${b} Date`; const c = Date.now(); const d = `${Math.random()}`; // process';
  t.strictSame(impurities(ts.createSourceFile('x.ts', text, ts.ScriptTarget.ES2022, true)), [
    'x.ts uses Date; use Clock.now()',
    'x.ts uses Math.random; use the Random port',
  ]);
});

t.test('whatever is counted as given up says what happened and what to do', async (t) => {
  const reasons = src.find(({ path }) => path === 'src/core/drop-reasons.ts')?.text ?? '';
  for (const { path, text } of src) {
    for (const [, reason] of text.matchAll(
      /(?:drops_total', 1, |\.drop\(|drop: |refused\(|gaveUp\(|giveUp\([\w.]+, )'(\w+)'/g,
    )) {
      if (!reasons.includes(`  ${reason}: {`))
        t.fail(
          `${path} counts ${reason}: give it a row in core/drop-reasons.ts, and the same one in docs/operations.md`,
        );
    }
  }
});

t.test('no function is longer than 70 lines', async (t) => {
  for (const source of src) {
    const visit = (node: ts.Node): void => {
      if (ts.isFunctionLike(node) && 'body' in node && node.body) {
        const start = source.tree.getLineAndCharacterOfPosition(node.getStart(source.tree)).line;
        const end = source.tree.getLineAndCharacterOfPosition(node.getEnd()).line;
        if (end - start + 1 > 70)
          t.fail(
            `${source.path}:${start + 1} has a function of ${end - start + 1} lines, more than 70: name its steps`,
          );
      }
      ts.forEachChild(node, visit);
    };
    visit(source.tree);
  }
});

t.test('every source file starts with a comment that describes it', async (t) => {
  const missing = src.filter(({ text }) => !/^(#!.*\n)?\/\*\*/.test(text)).map(({ path }) => path);
  t.strictSame(missing, []);
});

t.test('nothing is left open, switched off or tied to one machine', async (t) => {
  for (const source of [...src, ...sources('test')]) {
    if (source.path.endsWith('tidy.test.ts')) continue;
    const code = source.text;
    for (const [ban, instead] of [
      [/\b(TODO|FIXME|XXX)\b/, 'do it, or open an issue'],
      [/\bt\.only\(|\.only\(\)/, 'run all tests'],
      [/(^|[^A-Za-z])\/(work|root)\//, 'a path from the repository or a temporary folder'],
      [/\bthis\.#\w+/, 'private, as everywhere else'],
    ] as const) {
      if (ban.test(code)) t.fail(`${source.path} has ${ban.exec(code)?.[0].trim()}: ${instead}`);
    }
  }
});

/** Where documents stand that comments may cite. */
const DOCUMENTS = ['README.md', 'CHANGELOG.md', 'bench/PROFILE.md', ...folder('docs')];

function folder(name: string): string[] {
  return readdirSync(join(root, name), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.md'))
    .map((file) => `${name}/${file}`);
}

t.test('what a comment cites is in the repository: the document, and the heading in it', async (t) => {
  for (const { path, text } of [...src, ...sources('test')]) {
    if (path.endsWith('tidy.test.ts')) continue;
    for (const [, document, heading] of text.matchAll(/\b([\w/-]+\.md)\b(?: "([^"\n]+)")?/g)) {
      if (!DOCUMENTS.includes(document)) {
        if (/^(docs|bench)\//.test(document) || /^[A-Z_]+\.md$/.test(document))
          t.fail(`${path} cites ${document}, which is not there`);
        continue;
      }
      if (heading === undefined) continue;
      const said = readFileSync(join(root, document), 'utf8');
      const there = said.split('\n').some((line) => /^#+ /.test(line) && line.includes(heading));
      if (!there && !said.includes(`**${heading}`))
        t.fail(`${path} cites "${heading}" of ${document}, which has no such heading`);
    }
  }
});

/** Headings of a document as its links name them. */
function headings(text: string): string[] {
  return [...text.matchAll(/^#+ (.*)$/gm)].map(([, title]) =>
    title
      .replace(/\]\([^)]*\)/g, '')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

t.test('a link of a document leads to a file, and to a heading in it', async (t) => {
  const documents = [...DOCUMENTS, 'RELEASING.md', 'SECURITY.md', 'bench/README.md', ...folder('examples')];
  let links = 0;
  for (const document of documents) {
    const code = /^```[\s\S]*?^```|`[^`\n]*`/gm;
    const said = readFileSync(join(root, document), 'utf8').replace(code, 'code');
    for (const [, path, heading] of said.matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)/g)) {
      links++;
      const target = path === '' ? join(root, document) : join(root, dirname(document), path);
      if (!existsSync(target)) t.fail(`${document} links to ${path}, which is not there`);
      else if (heading && !headings(readFileSync(target, 'utf8')).includes(heading))
        t.fail(`${document} links to ${path}#${heading}, a heading that is not there`);
    }
  }
  t.ok(links > 200, `${links} links`);
});

t.test('documents and comments name no source file that moved', async (t) => {
  const files = ['src', 'test', 'bench', 'examples', 'lua'].flatMap((name) =>
    readdirSync(join(root, name), { recursive: true, encoding: 'utf8' }).map((file) => `/${name}/${file}`),
  );
  for (const { path, text } of src) {
    for (const [, name] of text.matchAll(/(?<![\w./-])((?:[\w.-]+\/)*[\w-]+(?:\.test)?\.ts)\b/g)) {
      if (!files.some((file) => file.endsWith(`/${name}`))) t.fail(`${path} names ${name}, which is not there`);
    }
  }
  for (const document of ['README.md', ...folder('docs')]) {
    const said = readFileSync(join(root, document), 'utf8');
    for (const [, name] of said.matchAll(/`((?:[\w.-]+\/)*[\w-]+(?:\.test)?\.ts)`/g)) {
      if (!files.some((file) => file.endsWith(`/${name}`))) t.fail(`${document} names ${name}, which is not there`);
    }
  }
});

t.test('what docs/routing.md says of where a rule lives is there', async (t) => {
  const table =
    readFileSync(join(root, 'docs/routing.md'), 'utf8').split('## Where each rule lives')[1]?.split('\n## ')[0] ?? '';
  const rows = [...table.matchAll(/^\| [\d, ]+ \| .* \| (.+) \|$/gm)].map(([, places]) => places);
  t.ok(rows.length > 15);
  for (const places of rows) {
    const names = [...places.matchAll(/`([^`]+)`/g)].map(([, name]) => name);
    const texts = names
      .filter((name) => name.endsWith('.ts'))
      .map((name) => src.find(({ path }) => path === `src/core/${name}`)?.text);
    for (const name of names.filter((name) => !name.endsWith('.ts')))
      if (!texts.some((text) => text && new RegExp(`\\b${name}\\b`).test(text)))
        t.fail(`${name} is in none of the files of its row: ${places}`);
  }
});
