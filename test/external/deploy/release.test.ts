/** Tests the checks with which `npm run release` starts, and the names that it gives the published files. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { missing } from '../../support/missing.js';

const { checkNames, namesFrom, writeNames } = await import(pathToFileURL('scripts/release-names.mjs').href);

t.test('release: reports every problem with the versions, tag, image, test durations and checkout', async (t) => {
  const cwd = t.testdir({
    'package.json': '{ "version": "1.2.0" }',
    'package-lock.json': '"version": "1.2.0"\n"name": "lumesh-client",\n"version": "1.2.0"',
    'CHANGELOG.md': '## Unreleased\n\n## 1.2.0',
    clients: {
      typescript: { 'package.json': '"version": "1.2.0"' },
      python: { 'pyproject.toml': 'version = "1.1.0"' },
    },
    deploy: { helm: { 'Chart.yaml': 'version: 1.2.0\nappVersion: 1.0.0' } },
    test: {
      'durations.json': '{ "test/recorded.test.ts": 0 }',
      'recorded.test.ts': '',
      'new.test.ts': '',
      'helper.ts': '',
      slow: { 'new.test.ts': '' },
      external: { 'new.test.ts': '' },
    },
  });
  execFileSync('git', ['init', '--quiet'], { cwd });
  const args = [resolve('scripts/release.mjs'), 'v1.3.0'];
  const env = { ...process.env, IMAGE_REPOSITORY: '' };
  const { status, stderr } = spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8' });
  t.equal(status, 1);
  t.strictSame(stderr.trim().split('\n'), [
    'clients/python/pyproject.toml has version 1.1.0, but package.json has 1.2.0',
    'deploy/helm/Chart.yaml has version 1.0.0, but package.json has 1.2.0',
    'CHANGELOG.md has version Unreleased, but package.json has 1.2.0',
    'the tag is v1.3.0, but must be v1.2.0',
    'IMAGE_REPOSITORY is "", but must be HOST/OWNER/NAME in lower case and without a tag',
    'test/durations.json lacks some test files; run: node test/run.mjs --record-durations test/external/new.test.ts test/new.test.ts test/slow/new.test.ts',
    'the checkout has uncommitted changes, which the release would lack; commit or remove them',
  ]);
});

t.test('release: accepts only an image name that has a registry and no tag', async (t) => {
  const problemsOf = (IMAGE_REPOSITORY) => checkNames(namesFrom({ IMAGE_REPOSITORY }));
  for (const name of [undefined, 'registry.example/acme/lumesh', 'registry.example:5000/my-team/a_b/lumesh'])
    t.strictSame(problemsOf(name), [], name);
  for (const name of [
    'acme/lumesh',
    'registry.example/Acme/lumesh',
    'registry.example/lumesh:1',
    'https://a.example/b',
  ])
    t.equal(problemsOf(name).length, 1, name);
});

const skip = missing('helm', 'version');

t.test('release: the chart names the published image, and the packages their repository', { skip }, async (t) => {
  const root = t.testdir();
  for (const path of ['deploy/helm', 'package.json', 'clients/typescript/package.json'])
    cpSync(path, join(root, path), { recursive: true });
  const packageIn = (folder) => JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'));
  const secrets =
    'secrets.cluster=a,secrets.api=b,secrets.clientToken=c,secrets.metrics=d,config.clients.subscribe={news}';
  const imagesOfChart = () => [
    ...new Set(
      String(execFileSync('helm', ['template', join(root, 'deploy/helm'), '--set', secrets])).match(/(?<= image: ).*/g),
    ),
  ];
  const { version } = packageIn('.');

  writeNames(root, namesFrom({}));
  t.strictSame(imagesOfChart(), [`lumesh:${version}`], 'a local build keeps the local name');
  t.equal(packageIn('.').repository, undefined);

  writeNames(root, namesFrom({ IMAGE_REPOSITORY: 'registry.example/acme/lumesh', GITHUB_REPOSITORY: 'Acme/lumesh' }));
  t.strictSame(imagesOfChart(), [`registry.example/acme/lumesh:${version}`]);
  const repository = { type: 'git', url: 'git+https://github.com/Acme/lumesh.git' };
  t.strictSame(packageIn('.').repository, repository);
  t.strictSame(packageIn('clients/typescript').repository, { ...repository, directory: 'clients/typescript' });
});
