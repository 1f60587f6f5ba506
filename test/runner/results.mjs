/** Builds the result of a test file from its TAP test points, which are its tests and their assertions. */
import { stringify } from 'yaml';

/** These variables change what the tests do, so the command that repeats a test must set them too. */
const VARIABLES = ['SEED', 'TEST_ENGINE', 'GLIBC_TUNABLES', 'CLASSIC_LEVEL_PREBUILD'];
const MAX_ASSERTIONS_PER_FAILURE = 3;
const MAX_LINES_PER_ASSERTION = 50;
const MAX_LINE_LENGTH = 400;
/** A test that takes this long may be waiting for one of the extended deadlines in support/long-timeouts.ts. */
const LONG_TEST_MS = 30_000;

export const emptyResult = (file) => ({
  file,
  engine: process.env.TEST_ENGINE,
  passed: 0,
  failures: [],
  skips: [],
  longTests: [],
});

/** Calls `onPoint` with each test point and its depth. A point has the points of its subtest as `children`. */
export function collectPoints(parser, onPoint, depth = 0) {
  const points = [];
  let children = [];
  parser.on('child', (child) => {
    children = collectPoints(child, onPoint, depth + 1);
  });
  parser.on('assert', ({ ok, name, skip, diag, time }) => {
    const point = { ok, name, skip, diag, time, children };
    children = [];
    // Passed assertions are by far the most points, and are not needed again.
    if (!ok || skip || point.children.length > 0) points.push(point);
    onPoint(point, depth);
  });
  return points;
}

const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;

/** Returns the shell command that runs the files, or only the test with the given name. */
export function repeatCommand(files, name) {
  const variables = VARIABLES.filter((key) => process.env[key]).map((key) => `${key}=${process.env[key]}`);
  const grep = name === undefined ? [] : ['--grep', quote(`^${name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}`)];
  return [...variables, 'node test/run.mjs', ...files, ...grep].join(' ');
}

/** Returns the innermost points that match, each with the names of the subtests that lead to it. */
function innermost(point, matches, names = []) {
  const inner = point.children.flatMap((child) => innermost(child, matches, [...names, child.name]));
  return inner.length === 0 && matches(point) ? [{ point, names }] : inner;
}

/** Removes the positions in compiled files, which tap prints before those in the source. */
const formatStack = (stack) =>
  stack
    .trim()
    .replace(/\(build\/\S+\) (?=\()/g, '')
    .replace(/^/gm, 'at ');

function describeAssertion({ point, names }) {
  const { at, stack, diff, source: _source, tapCaught: _tapCaught, ...others } = point.diag ?? {};
  const parts = [
    diff,
    Object.keys(others).length > 0 && stringify(others, { lineWidth: 0 }),
    (stack && formatStack(stack)) || (at && `at ${at.fileName}:${at.lineNumber}:${at.columnNumber}`),
  ];
  // Each part is shortened separately, so that a long diff does not push out the stack.
  const lines = parts.filter(Boolean).flatMap((part) => {
    const all = String(part).trimEnd().split('\n');
    const omitted = all.length - MAX_LINES_PER_ASSERTION;
    return omitted > 0 ? [...all.slice(0, MAX_LINES_PER_ASSERTION), `… ${omitted} more lines (see --verbose)`] : all;
  });
  return [names.join(' > ') || point.name, ...lines.map((line) => `  ${line.slice(0, MAX_LINE_LENGTH)}`)].join('\n');
}

function describeFailure(test) {
  const assertions = innermost(test, ({ ok }) => !ok);
  const shown = assertions.slice(0, MAX_ASSERTIONS_PER_FAILURE).map(describeAssertion);
  const omitted = assertions.length - shown.length;
  return [...shown, ...(omitted > 0 ? [`… ${omitted} more failed assertions (see --verbose)`] : [])].join('\n');
}

/** Adds a top-level test of a file to its result. A skip counts at any depth, unless `--grep` caused it. */
export function addTest(result, test) {
  for (const { point, names } of innermost(test, ({ skip }) => skip && !/^filter: /.test(skip))) {
    const reason = point.skip === true ? '' : point.skip;
    result.skips.push({ name: [test.name, ...names].join(' > '), reason });
  }
  if (test.ok) {
    if (test.time >= LONG_TEST_MS) result.longTests.push({ name: test.name, seconds: test.time / 1000 });
    if (!test.skip) result.passed++;
    return;
  }
  // A point without children is an error outside the tests, such as a failed import, so `--grep` cannot select it.
  const isTest = test.children.length > 0 && test.name !== result.file;
  const command = repeatCommand([result.file], isTest ? test.name : undefined);
  result.failures.push({ name: test.name, details: describeFailure(test), command });
}
