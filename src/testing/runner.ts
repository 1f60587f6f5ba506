/** Runs Lua test files and reports the results in TAP version 14 (https://testanything.org). */
import { stringify } from 'yaml';
import type { Origins } from '../config/load.js';
import { isArray, schemaAt } from '../config/reference/introspection.js';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { loadTestConfig } from './cluster.js';
import { TestCase } from './test-case.js';
import { type DeclaredTest, TestFile } from './test-file.js';

export interface RunOptions {
  readonly origins: Origins;
  /** Only tests whose names contain this text run. */
  readonly filter: string;
  /** The timeout of each operation in a test, such as waiting for a message. */
  readonly timeoutSeconds: number;
}

export interface Totals {
  passed: number;
  failed: number;
  skipped: number;
}

interface Failure {
  readonly error: string;
  /** The location to report if the error names none. */
  readonly at: string;
  readonly log?: readonly string[];
}

export async function runTests(
  paths: readonly string[],
  options: RunOptions,
  print: (text: string) => void,
): Promise<Totals> {
  const loaded = loadTestConfig(options.origins);
  const totals = { passed: 0, failed: 0, skipped: 0 };
  const warnings = new Set<string>();
  let count = 0;
  const comment = (text: string): void =>
    print(
      text
        .split('\n')
        .map((line) => `# ${escapeControlChars(line)}`)
        .join('\n'),
    );
  const report = (name: string, failure: Failure | null): void => {
    totals[failure === null ? 'passed' : 'failed']++;
    print(`${failure === null ? 'ok' : 'not ok'} ${++count} - ${escapeName(name)}`);
    if (failure !== null) print(diagnostics(failure));
  };
  print('TAP version 14');
  for (const path of paths) {
    comment(path);
    const file = await TestFile.load(path, loaded, comment);
    if (typeof file === 'string' || file.tests.length === 0) {
      report(path, { error: typeof file === 'string' ? file : 'the file declares no tests', at: path });
      continue;
    }
    for (const test of file.tests.filter(({ name }) => name.includes(options.filter))) {
      if (test.skip === false) report(test.name, await runTest(file, test, options, warnings));
      else {
        totals.skipped++;
        print(
          `ok ${++count} - ${escapeName(test.name)} # SKIP${test.skip === true ? '' : ` ${escapeName(test.skip)}`}`,
        );
      }
    }
  }
  print(`1..${count}`);
  for (const warning of warnings) comment(`warning: ${warning}`);
  comment(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`);
  return totals;
}

/** Runs one test on a new cluster, so that no history, presence or script state carries over. */
async function runTest(
  file: TestFile,
  { nodes, clock, set, ref, at }: DeclaredTest,
  { origins, timeoutSeconds }: RunOptions,
  warnings: Set<string>,
): Promise<Failure | null> {
  const overrides = Object.entries(set).map(([path, value]) => `${path}=${flagValue(path, value)}`);
  let test: TestCase | undefined;
  let error: string | null;
  try {
    test = new TestCase(loadTestConfig({ ...origins, flags: [...(origins.flags ?? []), ...overrides] }), {
      timeoutSeconds,
      clock,
    });
    await test.start(nodes);
    error = await file.run(ref, test);
  } catch (thrown) {
    error = `cannot start the nodes: ${(thrown as Error).message.trim()}`;
  }
  await test?.stop();
  for (const warning of test?.warnings ?? []) warnings.add(warning);
  error ??= test?.scriptError ?? null;
  return error === null ? null : { error, at, log: test?.logLines };
}

function flagValue(path: string, value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  // An empty Lua table is encoded as an object.
  return text === '{}' && isArray(schemaAt(path.split('.')).node) ? '[]' : text;
}

function escapeName(name: string): string {
  return escapeControlChars(name).replace(/[\\#]/g, '\\$&');
}

/** Formats a failure as a TAP YAML block. */
function diagnostics({ error, at, log = [] }: Failure): string {
  const [text, traceback = ''] = error.split('\nstack traceback:');
  const [, location = at, message = text] = /^([^\n:]+:\d+): (.*)$/s.exec(text) ?? [];
  const stack = [...traceback.matchAll(/^\s*([^\s[][^:\n]*:\d+):/gm)].map(([, frame]) => frame);
  const lines = log.flatMap((entry) => entry.replaceAll('\t', '  ').split('\n'));
  const fields = {
    message,
    at: location,
    stack: stack.length > 1 ? stack : undefined,
    log: lines.length > 0 ? lines.map(escapeControlChars).join('\n') : undefined,
  };
  return `---\n${stringify(fields, { lineWidth: 0 })}...`.replace(/^/gm, '  ');
}
