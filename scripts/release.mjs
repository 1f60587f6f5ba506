/**
 * Builds the files of a release from the last commit, tests them, and puts them in release/. It uploads nothing. It needs git,
 * Python with pip, Helm and Docker.
 *
 *   npm run release [-- TAG]
 *
 * IMAGE_REPOSITORY and GITHUB_REPOSITORY say where the release will be published; see release-names.mjs.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { selectFiles } from '../test/suites.mjs';
import { checkNames, namesFrom, writeNames } from './release-names.mjs';

/** @type {[file: string, pattern: RegExp][]} */
const VERSION_PATTERNS = [
  ['package-lock.json', /"version": "(.*)"/],
  ['package-lock.json', /"name": "lumesh-client",\s+"version": "(.*)"/],
  ['clients/typescript/package.json', /"version": "(.*)"/],
  ['clients/python/pyproject.toml', /^version = "(.*)"/m],
  ['deploy/helm/Chart.yaml', /^version: (.*)/m],
  ['deploy/helm/Chart.yaml', /^appVersion: (.*)/m],
  ['CHANGELOG.md', /^## (\S+)/m],
];

/** @type {(message: string) => never} */
function fail(message) {
  console.error(message);
  process.exit(1);
}

/**
 * Runs a command, and exits if it fails. With `stdout: 'pipe'`, it returns the output instead of printing it.
 * @type {(command: string[], options?: { stdout?: 'inherit' | 'pipe' }) => string}
 */
function run([program, ...args], { stdout = 'inherit' } = {}) {
  const result = spawnSync(program, args, { stdio: ['ignore', stdout, 'inherit'], encoding: 'utf8' });
  if (result.status !== 0)
    fail(`${program} ${args.join(' ')} failed${result.error ? `: ${result.error.message}` : ''}`);
  return result.stdout;
}

/**
 * The test runner starts the longest files first, so a file without a recorded duration can delay the end of a run.
 * @type {() => string[]}
 */
function checkDurations() {
  const durations = JSON.parse(readFileSync('test/durations.json', 'utf8'));
  const missing = selectFiles([], ['main', 'slow', 'external']).filter((file) => durations[file] === undefined);
  if (missing.length === 0) return [];
  return [`test/durations.json lacks some test files; run: node test/run.mjs --record-durations ${missing.join(' ')}`];
}

/** @type {(version: string, tag?: string) => void} */
function checkCheckout(version, tag) {
  const problems = VERSION_PATTERNS.flatMap(([file, pattern]) => {
    const found = pattern.exec(readFileSync(file, 'utf8'))?.[1];
    return found === version ? [] : [`${file} has version ${found}, but package.json has ${version}`];
  });
  if (tag !== undefined && tag !== `v${version}`) problems.push(`the tag is ${tag}, but must be v${version}`);
  problems.push(...checkNames(names), ...checkDurations());
  if (run(['git', 'status', '--porcelain'], { stdout: 'pipe' }) !== '')
    problems.push('the checkout has uncommitted changes, which the release would lack; commit or remove them');
  if (problems.length > 0) fail(problems.join('\n'));
}

/** @type {(version: string) => void} */
function build(version) {
  const image = `${names.image}:${version}`;
  writeNames('.', names);
  mkdirSync('release');
  run(['helm', 'package', 'deploy/helm', '--destination', 'release']);
  // Helm and npm would give their files the same name.
  renameSync(`release/lumesh-${version}.tgz`, `release/lumesh-chart-${version}.tgz`);
  run(['python3', '-m', 'pip', 'wheel', '--quiet', '--no-deps', '--wheel-dir', 'release', './clients/python']);
  // An image that will be published must not fall back to the unpatched LevelDB.
  const requirePatch = process.env.IMAGE_REPOSITORY ? ['--build-arg', 'REQUIRE_LEVELDB_PATCH=1'] : [];
  run(['docker', 'build', ...requirePatch, '--tag', image, '.']);
  run(['docker', 'save', '--output', `release/lumesh-image-${version}.tar`, image]);
  run(['npm', 'ci', '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund']);
  run(['npm', 'pack', '--loglevel=error', '--pack-destination', 'release', '.', './clients/typescript']);
  writeFileSync('release/sbom.json', run(['npm', 'run', '--silent', 'sbom'], { stdout: 'pipe' }));
  writeFileSync('release/notes.md', readFileSync('CHANGELOG.md', 'utf8').split(/^## .*\n+/m)[1]);
  const checksumOf = (name) =>
    createHash('sha256')
      .update(readFileSync(`release/${name}`))
      .digest('hex');
  const lines = readdirSync('release').map((name) => `${checksumOf(name)}  ${name}\n`);
  writeFileSync('release/SHA256SUMS', lines.join(''));
}

const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
const names = namesFrom(process.env);
checkCheckout(version, process.argv[2]);
const output = join(process.cwd(), 'release');
rmSync(output, { recursive: true, force: true });

// A new clone has no ignored files, such as secrets and earlier builds.
const clone = mkdtempSync(join(tmpdir(), 'lumesh-release-'));
process.once('exit', () => rmSync(clone, { recursive: true, force: true }));
run(['git', 'clone', '--quiet', '.', clone]);
process.chdir(clone);
build(version);
run(['npm', 'run', '--silent', 'build:test']);
run(['node', 'test/run.mjs', '--no-build', 'test/install/release.check.ts']);
cpSync('release', output, { recursive: true });
console.log(`Built and tested in ${output}:\n  ${readdirSync(output).join('\n  ')}`);
