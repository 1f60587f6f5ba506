/**
 * Generates the clients of docs/guides/other-languages.md, runs the page's samples, and calls every method. The C# client and
 * token.php are not covered, because they need packages from NuGet and Packagist. `npm run test:generated` runs this file.
 */
import { execFile, spawn } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { startStreamNodes } from '../../../../adapters/durable-streams/nodes.js';
import { goBuild } from '../../../go.js';
import { openGuide } from '../../../guides/guide.js';
import { Calls } from './calls.js';
import { Gateway } from './gateway.js';

const SOURCES = resolve('test/external/api/openapi/generator');
const CACHE = resolve('node_modules/.cache/openapi-generator');
const GENERATOR = 'openapi-generator-cli.jar';
const PASSWORD = 'guide-password-never-use-in-production';
const TOKEN_SECRET = 'a token secret of more than thirty-two bytes';
const JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Dstdin.encoding=UTF-8', '-Dstdout.encoding=UTF-8'];
const CLASSES = ['-cp', `${CACHE}/jars/*:classes`];

interface Language {
  readonly build: readonly string[][];
  readonly sample: string[];
  readonly printsToken: boolean;
  readonly driver: string[];
}

const LANGUAGES: Record<string, Language> = {
  java: {
    build: [
      [
        'sh',
        '-c',
        'javac "$@" -d classes *.java $(find lumesh/src/main -name "*.java")',
        'sh',
        ...JVM.map((flag) => `-J${flag}`),
        ...CLASSES,
      ],
    ],
    sample: ['java', ...JVM, ...CLASSES, 'Shop'],
    printsToken: true,
    driver: ['java', ...JVM, ...CLASSES, 'Driver'],
  },
  go: {
    build: [goBuild('.', './...', 'bin/')],
    sample: ['bin/shop'],
    printsToken: true,
    driver: ['bin/driver'],
  },
  php: {
    build: [['install', '-D', 'autoload.php', 'lumesh/vendor/autoload.php']],
    sample: ['php', 'publish.php'],
    printsToken: false,
    driver: ['php', 'driver.php'],
  },
};

/** Starts a node with an open listener that has a script, and a listener that requires a token. */
async function startNode(t: Test) {
  const script = `${readFileSync('lua/entry.websocket.lua', 'utf8')}
function on_call(request) return { method = request.method } end`;
  const entry = join(t.testdir({ 'entry.lua': script }), 'entry.lua');
  const users = [
    { username: 'shop', password: PASSWORD, roles: ['publish', 'read'], channels: ['news*'] },
    { username: 'admin', password: PASSWORD, roles: ['read', 'write'] },
  ];
  const history = [
    { channels: ['jobs*', 'room*', 'user:*'], durable: true, presence: true },
    { channels: ['orders:*'], map: {} },
  ];
  const servers = [
    { port: 0, bind: '127.0.0.1', entry },
    {
      port: 0,
      bind: '127.0.0.1',
      options: [
        { name: 'token_hmac_secret', value: TOKEN_SECRET },
        { name: 'subscribe', value: '*' },
      ],
    },
  ];
  const [node] = await startStreamNodes(t, { storing: 1, settings: { access: { users }, history, servers } });
  return node;
}

for (const [name, language] of Object.entries(LANGUAGES)) {
  t.test(`OpenAPI Generator: the ${name} client runs the guide's sample and calls every method`, async (t) => {
    const { addresses } = await startNode(t);
    const [, openListener, tokenListener] = addresses.clients;
    const guide = await openGuide(t, 'other-languages', {});
    const cwd = guide.folder;
    const run = ([program, ...args]: string[]) =>
      promisify(execFile)(program, args, { cwd, env: { ...process.env, TOKEN_SECRET } });
    const gateway = new Gateway(addresses.api);
    await gateway.listen(t, guide.port(6789));
    cpSync(SOURCES, cwd, { recursive: true });
    symlinkSync(join(CACHE, GENERATOR), join(cwd, GENERATOR));
    await guide.run('curl');
    await guide.run(`-g ${name}`);
    for (const command of language.build) await run(command);

    gateway.faults.push('silence', 'unavailable');
    const { stdout } = await run(language.sample);
    const duplicates = gateway.responses.splice(0).map(({ body }) => JSON.parse(body).duplicate);
    t.strictSame(duplicates, [false, true, true], 'the sample retries, and publishes once');
    if (language.printsToken) {
      const response = await fetch(`http://${tokenListener}/sse?channel=user:1001&token=${stdout.trim()}`);
      t.equal(response.status, 200, 'the node accepts the token');
      await response.body?.cancel();
    }

    const [program, ...args] = [...language.driver, `http://${guide.address(6789)}`, `admin:${PASSWORD}`];
    const driver = spawn(program, args, { cwd, stdio: ['pipe', 'pipe', 'inherit'] });
    t.teardown(() => driver.kill());
    const calls = new Calls(driver, gateway, JSON.parse(readFileSync(join(cwd, 'openapi.json'), 'utf8')).paths);
    await calls.callAll(openListener, 'node-1');
    t.strictSame(calls.problems, []);
  });
}
