/**
 * Mutation testing: `npm run mutate -- src/core/routing [--count 50] [--seed 1] [--minutes 10]`.
 *
 * Applies one mutation at a time (a swapped operator, a negated condition, a removed guard or call, or an
 * off-by-one number) and checks whether a test fails. A surviving mutant is printed with its location. It indicates a
 * missing test or dead code.
 *
 * Each mutant runs in one process, which runs the related test files, closest first, and stops at the first failure.
 * The seed selects the mutations, so a run can be repeated. `--count all` tries every mutation, and `--minutes` limits
 * the run time. `--near` skips the slow suite and the seed searches, which is several times faster but may leave more
 * survivors.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import ts from 'typescript';
import { compile } from '../build.mjs';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    count: { type: 'string', default: '50' },
    seed: { type: 'string', default: '1' },
    minutes: { type: 'string', default: 'Infinity' },
    near: { type: 'boolean', default: false },
  },
});
const target = positionals[0];
if (target === undefined || !existsSync(target)) {
  console.error('usage: npm run mutate -- FOLDER_OR_FILE [--count N|all] [--seed N] [--minutes N] [--near]');
  process.exit(2);
}

/** A mutant counts as killed if the tests print nothing for this many seconds of CPU time or of wall-clock time. */
const MAX_CPU_SECONDS = 10;
const MAX_IDLE_SECONDS = 60;
/** This test depends on particular seeds, so almost any mutation would fail it. */
const LEFT_OUT = 'test/slow/sim/history-rules.test.ts';
const OUT = 'node_modules/.cache/mutate';

const SWAPPED_OPERATORS = new Map([
  ['<', '<='],
  ['<=', '<'],
  ['>', '>='],
  ['>=', '>'],
  ['===', '!=='],
  ['!==', '==='],
  ['+', '-'],
  ['-', '+'],
  ['*', '/'],
  ['/', '*'],
  ['&&', '||'],
  ['||', '&&'],
  ['+=', '-='],
  ['-=', '+='],
]);

/** Log calls are not mutated. */
const LOGGED = /\blog\??\.(debug|info|warn|error)$/;
const isLogged = (node) => ts.isCallExpression(node) && LOGGED.test(node.expression.getText());

/** Matches named limits, timeouts and sizes (`const STEP = 1000`, `leaseMs: 5000`), where adding one is harmless. */
const isNamedLimit = (node) =>
  Number(node.text) >= 10 &&
  (ts.isVariableDeclaration(node.parent) || ts.isPropertyAssignment(node.parent)) &&
  node.parent.initializer === node;

/** Matches conditions whose negation is already covered by mutating their operator. */
const isCoveredBySwap = (node) =>
  ts.isPrefixUnaryExpression(node) || (ts.isBinaryExpression(node) && /^[!=]==$/.test(node.operatorToken.getText()));

const exits = (statement) =>
  ts.isBlock(statement)
    ? statement.statements.some(exits)
    : ts.isReturnStatement(statement) || ts.isThrowStatement(statement);

/** Returns every possible mutation of a file as { file, start, end, text }. */
function mutationsOf(file) {
  const source = readFileSync(file, 'utf8');
  const tree = ts.createSourceFile(file, source, ts.ScriptTarget.ES2022, true);
  const mutations = [];
  const add = (node, text) => mutations.push({ file, start: node.getStart(tree), end: node.getEnd(), text });
  const visit = (node) => {
    if (ts.isTypeNode(node) || ts.isImportDeclaration(node) || ts.isInterfaceDeclaration(node)) return;
    if (isLogged(node)) return;
    if (ts.isBinaryExpression(node)) {
      const swapped = SWAPPED_OPERATORS.get(node.operatorToken.getText(tree));
      if (swapped) add(node.operatorToken, swapped);
    }
    if (ts.isPrefixUnaryExpression(node) && node.operator === ts.SyntaxKind.ExclamationToken) {
      add(node, node.operand.getText(tree));
    }
    if (ts.isPostfixUnaryExpression(node))
      add(
        node,
        node.getText(tree).replace(/\+\+$|--$/, (op) => (op === '++' ? '--' : '++')),
      );
    if (node.kind === ts.SyntaxKind.TrueKeyword) add(node, 'false');
    if (node.kind === ts.SyntaxKind.FalseKeyword) add(node, 'true');
    if (ts.isNumericLiteral(node) && !isNamedLimit(node)) add(node, `(${node.getText(tree)} + 1)`);
    if (ts.isIfStatement(node) && !isCoveredBySwap(node.expression))
      add(node.expression, `!(${node.expression.getText(tree)})`);
    // A negated guard also breaks valid requests. Only its removal shows whether a test sends an invalid one.
    if (ts.isIfStatement(node) && exits(node.thenStatement)) add(node.expression, 'false');
    if (ts.isConditionalExpression(node)) add(node.condition, 'false');
    if (
      ts.isExpressionStatement(node) &&
      ts.isCallExpression(node.expression) &&
      node.parent.kind === ts.SyntaxKind.Block &&
      !isLogged(node.expression)
    ) {
      add(node, ';');
    }
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return mutations;
}

function filesIn(path) {
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(path, name));
}

/** Returns a seeded Mulberry32 random number generator. */
function seededRandom(seed) {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let x = Math.imul(state ^ (state >>> 15), state | 1);
    x ^= x + Math.imul(x ^ (x >>> 7), x | 61);
    return ((x ^ (x >>> 14)) >>> 0) / 2 ** 32;
  };
}

function sample(mutations) {
  if (values.count === 'all') return mutations;
  const roll = seededRandom(Number(values.seed));
  const rest = [...mutations];
  const picked = [];
  while (picked.length < Number(values.count) && rest.length > 0)
    picked.push(...rest.splice(Math.floor(roll() * rest.length), 1));
  return picked;
}

/** Returns the test files below the paths that exist. */
const testsIn = (...paths) =>
  paths
    .filter((path) => existsSync(path))
    .flatMap(filesIn)
    .filter((name) => name.endsWith('.test.ts'));

/** Child processes run the program without the mutation, so a test that starts them cannot detect it. */
const startsProcesses = (test) => /\/(processes\/[\w-]+|support\/program)\.js'/.test(readFileSync(test, 'utf8'));

/**
 * Returns the test files that cover a source file, closest first. These are the tests of the folders that mirror its own,
 * and for the core, the tests of the whole mesh. The slow suite's tests of the same folder and the seed searches follow.
 */
function testsFor(file) {
  const path = relative('src', file);
  const [part, folder = ''] = path.split('/');
  const area = part === 'core' && !folder.endsWith('.ts') ? `core/${folder}` : part;
  const near = testsIn(
    `test/${path.replace(/\.ts$/, '.test.ts')}`,
    ...(dirname(path) === '.' ? [] : [`test/${dirname(path)}`]),
    `test/${area}`,
  );
  const mesh = part === 'core' ? testsIn('test/core/mesh', 'test/core/leaks.test.ts') : [];
  const searches = part === 'core' ? ['test/sim', 'test/slow/sim'] : [];
  const far = values.near ? [] : testsIn(`test/slow/${area}`, ...searches).filter((test) => !startsProcesses(test));
  return [...new Set([...near, ...mesh, ...far])].filter((test) => test !== LEFT_OUT);
}

const emitted = (file) => join(OUT, file.replace(/\.ts$/, '.js'));

/** The process that tests the current mutant. It may hang, so it is killed on exit. */
let tests;
process.on('exit', () => tests?.kill('SIGKILL'));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

/**
 * Returns the CPU seconds used by the test process (Linux only). CPU time distinguishes a looping mutant from a busy
 * machine.
 */
function cpuSeconds() {
  if (!existsSync(`/proc/${tests.pid}/stat`)) return 0;
  const fields = readFileSync(`/proc/${tests.pid}/stat`, 'utf8').split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** Returns true if a test fails or hangs when the file's text is replaced with `changed`. */
async function isKilled(file, changed) {
  await compile(file, OUT, changed);
  const imports = testsFor(file).map((test) => `import ${JSON.stringify(pathToFileURL(emitted(test)))};`);
  tests = spawn(process.execPath, ['--max-old-space-size=1000', '--input-type=module', '--eval', imports.join('\n')], {
    env: { ...process.env, TAP_BAIL: '1', TAP_TIMEOUT: '0' },
    stdio: ['ignore', 'pipe', 'ignore'],
    timeout: 1_200_000,
    killSignal: 'SIGKILL',
  });
  let lastOutput = { cpuSeconds: 0, at: performance.now() };
  tests.stdout.on('data', () => {
    lastOutput = { cpuSeconds: cpuSeconds(), at: performance.now() };
  });
  const watch = setInterval(() => {
    if (
      cpuSeconds() - lastOutput.cpuSeconds > MAX_CPU_SECONDS ||
      performance.now() - lastOutput.at > MAX_IDLE_SECONDS * 1000
    )
      tests.kill('SIGKILL');
  }, 1000);
  const [code] = await once(tests, 'close');
  clearInterval(watch);
  await compile(file, OUT);
  return code !== 0;
}

rmSync(OUT, { recursive: true, force: true });
for (const file of [...filesIn('src'), ...filesIn('test')]) await compile(file, OUT);
writeFileSync(join(OUT, 'package.json'), '{ "type": "module" }');

const files = filesIn(target).map((file) => relative('.', file));
const mutations = files.flatMap(mutationsOf);
const chosen = sample(mutations);
console.log(`${chosen.length} of ${mutations.length} mutations in ${files.length} files`);
const until = performance.now() + Number(values.minutes) * 60_000;
let tried = 0;
let killed = 0;
for (const { file, start, end, text } of chosen) {
  if (performance.now() > until) break;
  const source = readFileSync(file, 'utf8');
  const line = source.slice(0, start).split('\n').length;
  tried++;
  if (await isKilled(file, source.slice(0, start) + text + source.slice(end))) killed++;
  else console.log(`survived: ${file}:${line}: ${source.slice(start, end).split('\n')[0]} → ${text.split('\n')[0]}`);
}
// If no mutant survived, check that the tests pass without a mutation.
if (killed === tried && (await isKilled(files[0], readFileSync(files[0], 'utf8'))))
  throw new Error('the tests fail without any mutation');
console.log(`${killed} of ${tried} killed (${((100 * killed) / tried).toFixed(0)} %)`);
