/**
 * Mutation tests: `npm run mutate -- src/core/routing [--count 50] [--seed 1] [--minutes 10]`. Changes one place of the source at a time (an operator
 * turned, a condition negated, a call left out, a number off by one) and looks whether the tests notice. What survives is printed with
 * its place: a missing test, or code that does nothing.
 *
 * Each mutant is one process, which runs the test files of its part, nearest first, and ends with the first test that fails. The places
 * are drawn from a seed, so that a run can be repeated; `--count all` tries every one. `--minutes` ends it earlier: the next seed goes on.
 * `--near` leaves the simulator's tests out: several times as fast, and no mutant is noticed that is not noticed with them.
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

/** A mutant that hangs a test is noticed as well: no test has ended for so many seconds of processor time, or as a clock counts them. */
const HANGS = 10;
const WAITS = 60;
/** It looks for seeds, which any change makes others. */
const LEFT_OUT = 'test/sim/history-rules.test.ts';
const OUT = 'node_modules/.cache/mutate';

const TURNED = new Map([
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

/** What is written to the log is not looked at. */
const LOGGED = /\blog\??\.(debug|info|warn|error)$/;
const isLogged = (node) => ts.isCallExpression(node) && LOGGED.test(node.expression.getText());

/** A bound, a time or a size that has a name (`const STEP = 1000`, `leaseMs: 5000`): one more is as good. */
const isRough = (node) =>
  Number(node.text) >= 10 &&
  (ts.isVariableDeclaration(node.parent) || ts.isPropertyAssignment(node.parent)) &&
  node.parent.initializer === node;

/** To negate it is to turn its only operator, which is a place of its own. */
const isTurnedItself = (node) =>
  ts.isPrefixUnaryExpression(node) || (ts.isBinaryExpression(node) && /^[!=]==$/.test(node.operatorToken.getText()));

/** Every place where something can be changed, as { file, start, end, text }. */
function placesOf(file) {
  const source = readFileSync(file, 'utf8');
  const tree = ts.createSourceFile(file, source, ts.ScriptTarget.ES2022, true);
  const places = [];
  const add = (node, text) => places.push({ file, start: node.getStart(tree), end: node.getEnd(), text });
  const visit = (node) => {
    if (ts.isTypeNode(node) || ts.isImportDeclaration(node) || ts.isInterfaceDeclaration(node)) return;
    if (isLogged(node)) return;
    if (ts.isBinaryExpression(node)) {
      const turned = TURNED.get(node.operatorToken.getText(tree));
      if (turned) add(node.operatorToken, turned);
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
    if (ts.isNumericLiteral(node) && !isRough(node)) add(node, `(${node.getText(tree)} + 1)`);
    if (ts.isIfStatement(node) && !isTurnedItself(node.expression))
      add(node.expression, `!(${node.expression.getText(tree)})`);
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
  return places;
}

function filesIn(path) {
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(path, name));
}

/** Mulberry32: which places are tried follows from the seed. */
function dice(seed) {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let x = Math.imul(state ^ (state >>> 15), state | 1);
    x ^= x + Math.imul(x ^ (x >>> 7), x | 61);
    return ((x ^ (x >>> 14)) >>> 0) / 2 ** 32;
  };
}

function drawn(places) {
  if (values.count === 'all') return places;
  const roll = dice(Number(values.seed));
  const rest = [...places];
  const picked = [];
  while (picked.length < Number(values.count) && rest.length > 0)
    picked.push(...rest.splice(Math.floor(roll() * rest.length), 1));
  return picked;
}

/** Channels with history or presence are in these seeds and stories, and in no others. */
const KEPT = /^test\/sim\/history/;

/**
 * The test files that reach a part of the house, nearest first. Of the core's own those of the folder and those of the whole mesh; the
 * simulator's are tests of the core, too.
 */
function testsFor(file) {
  const [, part, folder] = file.split('/');
  const mirror = file.replace(/^src(.*)\.ts$/, 'test$1.test.ts');
  const near = [mirror, `test/${part}/${folder}`].filter((path) => existsSync(path)).flatMap(filesIn);
  const isKept = ['history', 'presence'].includes(folder);
  const others =
    part === 'core'
      ? [...filesIn('test/core').filter((name) => dirname(name) === 'test/core'), ...filesIn('test/sim')]
      : filesIn(`test/${part}`);
  const isFar = (name) =>
    part === 'core' && !folder.endsWith('.ts') && name.startsWith('test/sim') && isKept !== KEPT.test(name);
  const tests = new Set([...near, ...others.filter((name) => !isFar(name))]);
  const isWanted = (name) => name !== LEFT_OUT && !(values.near && name.startsWith('test/sim'));
  return [...tests].filter((name) => name.endsWith('.test.ts') && isWanted(name));
}

const emitted = (file) => join(OUT, file.replace(/\.ts$/, '.js'));

/** The process that tries the present mutant. It may hang, and must not outlive this one. */
let tests;
process.on('exit', () => tests?.kill('SIGKILL'));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

/** Processor time of the tests so far, s: a busy machine slows them down, and is no mutant that hangs. Known on Linux. */
function spent() {
  if (!existsSync(`/proc/${tests.pid}/stat`)) return 0;
  const fields = readFileSync(`/proc/${tests.pid}/stat`, 'utf8').split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** Whether a test fails, or hangs, with `changed` in place of the file's text. */
async function isNoticed(file, changed) {
  await compile(file, OUT, changed);
  const imports = testsFor(file).map((test) => `import ${JSON.stringify(pathToFileURL(emitted(test)))};`);
  tests = spawn(process.execPath, ['--max-old-space-size=1000', '--input-type=module', '--eval', imports.join('\n')], {
    env: { ...process.env, TAP_BAIL: '1', TAP_TIMEOUT: '0' },
    stdio: ['ignore', 'pipe', 'ignore'],
    timeout: 1_200_000,
    killSignal: 'SIGKILL',
  });
  let heard = { spent: 0, at: performance.now() };
  tests.stdout.on('data', () => {
    heard = { spent: spent(), at: performance.now() };
  });
  const watch = setInterval(() => {
    if (spent() - heard.spent > HANGS || performance.now() - heard.at > WAITS * 1000) tests.kill('SIGKILL');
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
const places = files.flatMap(placesOf);
const chosen = drawn(places);
console.log(`${chosen.length} of ${places.length} places in ${files.length} files`);
const until = performance.now() + Number(values.minutes) * 60_000;
let tried = 0;
let killed = 0;
for (const { file, start, end, text } of chosen) {
  if (performance.now() > until) break;
  const source = readFileSync(file, 'utf8');
  const line = source.slice(0, start).split('\n').length;
  tried++;
  if (await isNoticed(file, source.slice(0, start) + text + source.slice(end))) killed++;
  else console.log(`survived: ${file}:${line}: ${source.slice(start, end).split('\n')[0]} → ${text.split('\n')[0]}`);
}
// Who survives shows that the tests pass by themselves.
if (killed === tried && (await isNoticed(files[0], readFileSync(files[0], 'utf8'))))
  throw new Error('a test fails although nothing was changed');
console.log(`${killed} of ${tried} killed (${((100 * killed) / tried).toFixed(0)} %)`);
