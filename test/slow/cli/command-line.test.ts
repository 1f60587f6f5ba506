import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { createSecureServer } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { WebSocketServer } from 'ws';
import { verifyScrypt } from '../../../src/api/auth/password.js';
import { run } from '../../../src/cli/program.js';
import { ALONE, childrenOf, Running, status, trySignal } from '../../cli/running.js';
import { claimPort } from '../../support/ports.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

const folder = t.testdir({});

function lumesh(...args: string[]): { code: number | null; out: string; err: string } {
  const { LUMESH_USER: _user, ...env } = process.env;
  const { status, stdout, stderr } = spawnSync(NODE, [MAIN, ...args], { encoding: 'utf8', env });
  return { code: status, out: stdout, err: stderr };
}

/** Runs a command in this process and returns its exit code and standard error. */
async function runHere(t: Test, ...args: string[]): Promise<{ code: number; err: string }> {
  const written = t.capture(process.stderr, 'write', () => true);
  const code = await run(args);
  const err = written()
    .map(({ args: [text] }) => String(text))
    .join('');
  written.restore();
  return { code, err };
}

t.test('CLI: exits with 2 and explains invalid usage', async (t) => {
  t.match(await runHere(t, 'strat'), { code: 2, err: /unknown command 'strat'/ });
  t.match(await runHere(t, 'publish', 'c'), { code: 2, err: /missing required argument 'data'/ });
  t.match(await runHere(t, 'demo', '--nodes', 'many'), { code: 2, err: /expected a whole number/ });
  t.match(await runHere(t, 'connect', 'localhost'), { code: 2, err: /expected ws:/ });
  t.match(await runHere(t, 'members', '--api', 'ftp://localhost:6789'), { code: 2, err: /expected http:/ });
  t.match(await runHere(t, 'start', '--workers', '0'), { code: 2, err: /expected 1 or more/ });
  t.match(await runHere(t, 'sim', '--seeds', '0'), { code: 2, err: /expected 1 or more/ });
  t.match(await runHere(t, 'members', '--user', 'ann'), { code: 2, err: /must be name:password/ });
  t.match(await runHere(t, 'members', '--timeout', '9999999'), { code: 2, err: /expected at most 86400/ });
  const { code, err } = await runHere(t, 'members', '--api', 'http://ann:hunter2@127.0.0.1:1');
  t.equal(code, 2);
  t.match(err, /pass credentials with --user/);
  t.notMatch(err, /hunter2/);
});

t.test('CLI: does not repeat surplus arguments, which may be a password', async (t) => {
  for (const args of [
    ['members', '--user', 'ann:', 'hunter2'],
    ['config', 'hash', 'my', 'hunter2'],
  ]) {
    const { code, err } = await runHere(t, ...args);
    t.equal(code, 2);
    t.match(err, /too many arguments.* but got \d\.\n/);
    t.notMatch(err, /hunter2/);
  }
});

t.test('CLI: rejects conflicting options', async (t) => {
  t.match(await runHere(t, 'start', 'a.yaml', '--config', 'b.yaml'), { code: 2, err: /a\.yaml and --config b\.yaml/ });
  for (const [command, ...options] of [
    ['connections', '--user-id', 'ann', '--close', '--limit', '5'],
    ['connections', '--user-id', 'ann', '--close', '--after', '7'],
    ['members', '--cacert', 'ca.pem', '--insecure'],
    ['sim', '--seed', '5', '--seeds', '10'],
    ['sim', '--rules', '--without', 'acks'],
  ])
    t.match(await runHere(t, command, ...options), { code: 2, err: /cannot be used with/ }, options.join(' '));
});

t.test('CLI: exits with 2 and lists every error in an invalid configuration', async (t) => {
  const file = join(folder, 'broken.yaml');
  writeFileSync(file, 'cluster: { port: 70000 }\nservers: [{ slowConsumerPolicy: wait }]\n');
  for (const { code, err } of [await runHere(t, 'config', 'check', file), lumesh('start', file)]) {
    t.equal(code, 2);
    t.match(err, /cluster\.port: 70000 is not allowed, expected integer 0 to 65535/);
    t.match(err, /servers\.0\.slowConsumerPolicy: "wait" is not allowed, expected one of close, drop/);
  }
});

t.test('config print: shows the value and source of every setting and hides secrets', async (t) => {
  const { code, out } = lumesh(
    'config',
    'print',
    '--json',
    '--set',
    'api.port=7000',
    '--set',
    'cluster.secret=hunter2',
    '--set',
    'servers.1.options.0.name=token_hmac_secret',
    '--set',
    'servers.1.options.0.value=hunter2',
  );
  t.equal(code, 0);
  const rows = JSON.parse(out) as { path: string; value: unknown; here?: number; source: string }[];
  t.match(
    rows.find((row) => row.path === 'api.port'),
    { value: 7000, source: '--set' },
  );
  t.match(
    rows.find((row) => row.path === 'cluster.port'),
    { value: 6788, source: 'default' },
  );
  t.ok(rows.find((row) => row.path === 'maxBufferedBytes')?.here, 'limits derived from available memory are shown');
  t.notMatch(out, /hunter2/);
});

t.test('config print: produces a loadable file that lists the omitted secrets', async (t) => {
  const file = join(folder, 'printed.yaml');
  const settings = ['--set', 'api.port=7000', '--set', 'node.id=0123'];
  writeFileSync(file, lumesh('config', 'print', ...settings).out);
  const [before, after] = [settings, ['--config', file]].map((args) =>
    JSON.parse(lumesh('config', 'print', '--json', ...args).out).map(
      ({ path, value }: { path: string; value: unknown }) => [path, value],
    ),
  );
  t.strictSame(after, before);
  const { out } = lumesh('config', 'print', '--set', 'access.users=[{username: ann, password: hunter2}]');
  t.notMatch(out, /hunter2/);
  t.match(out, /not shown: access\.users\.0\.password\n$/);
  writeFileSync(file, out);
  t.match(lumesh('config', 'check', file), { code: 2, err: /access\.users\.0/ });
});

/** Starts an HTTP server that closes when the test ends, and returns its port. */
async function serve(t: Test, answer: RequestListener): Promise<number> {
  const server = createServer(answer);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  return (server.address() as AddressInfo).port;
}

t.test('CLI: exits with 3 and the cause if the node is unreachable', async (t) => {
  const port = await claimPort();
  for (const args of [
    ['members', '--api', `http://127.0.0.1:${port}`],
    ['subscribe', 'c', '--api', `127.0.0.1:${port}`],
    ['connect', `ws://127.0.0.1:${port}`],
  ]) {
    t.match(await runHere(t, ...args), { code: 3, err: /cannot reach \S+ \(ECONNREFUSED\)/ });
  }
});

t.test('CLI: exits with 3 after the timeout if the node accepts connections but never responds', async (t) => {
  const server = createTcpServer((socket) => socket.on('error', () => undefined).resume());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const place = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const args of [
    ['members', '--timeout', '1', '--api', `http://${place}`],
    ['subscribe', 'c', '--timeout', '1', '--api', `http://${place}`],
    ['connect', '--wait', '1', `ws://${place}`],
  ]) {
    t.match(await runHere(t, ...args), { code: 3, err: /cannot reach \S+ \(timed out after 1 s\)/ }, args[0]);
  }
});

/** Runs a command in a child process, so that a leaked handle would prevent it from exiting. */
async function runInChild(t: Test, ...args: string[]): Promise<{ code: unknown; output: string }> {
  const running = new Running(spawn(NODE, [MAIN, ...args], { stdio: ['pipe', 'pipe', 'pipe'] }), false);
  t.teardown(() => running.child.kill('SIGKILL'));
  return { code: await running.ended, output: running.output };
}

t.test('CLI: exits if the node hangs after accepting a WebSocket', async (t) => {
  const answers: string[] = [];
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1', autoPong: false }).on(
    'connection',
    (socket, { socket: stream }) => {
      for (const answer of answers) socket.send(answer);
      // Ignore all input, including close frames.
      stream.removeAllListeners('data').resume();
    },
  );
  await once(server, 'listening');
  t.teardown(() => {
    for (const client of server.clients) client.terminate();
    server.close();
  });
  const place = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const subscribe = (seconds: string) => runInChild(t, 'subscribe', 'c', '--timeout', seconds, '--api', place);
  t.match(await subscribe('1'), { code: 3, output: /timed out after 1 s/ });
  answers.push('{"jsonrpc":"2.0","result":{"channels":[]},"id":1}');
  // The timeout also limits the handshake, which must succeed on a busy machine.
  const [subscribed, connected] = await Promise.all([
    subscribe('5'),
    runInChild(t, 'connect', '--wait', '5', `ws://${place}`),
  ]);
  t.match(subscribed, { code: 3, output: /the node closed the connection \(connection lost\)/ });
  t.match(connected, { code: 3, output: /closed \(connection lost\)/ });
});

t.test('connect: exits with 0 if the server closes without a status code', async (t) => {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' }).on('connection', (socket) => socket.close());
  await once(server, 'listening');
  t.teardown(() => server.close());
  const place = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  t.match(await runInChild(t, 'connect', place), { code: 0, output: /closed \(1005\)/ });
});

t.test('subscribe: reports a WebSocket server that is not a lumesh API', async (t) => {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' }).on('connection', (socket) => socket.send('hello'));
  await once(server, 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const output = await runHere(t, 'subscribe', 'c', '--api', `127.0.0.1:${port}`);
  t.match(output, { code: 3, err: /the response is not JSON: hello/ });
});

t.test('CLI: accepts an untrusted certificate only with --cacert or --insecure', async (t) => {
  const file = (name: string) => fileURLToPath(new URL(`../../api/fixtures/first.${name}.pem`, import.meta.url));
  const answer: RequestListener = (_, response) =>
    response.writeHead(401).end('{"error":{"code":"not_authorised","message":"a login is needed"}}');
  const server = createHttpsServer({ cert: readFileSync(file('cert')), key: readFileSync(file('key')) }, answer);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const membersArgs = ['members', '--api', `https://127.0.0.1:${(server.address() as AddressInfo).port}`];
  t.match(await runHere(t, ...membersArgs), { code: 3, err: /SELF_SIGNED.*--cacert FILE/ });
  for (const how of [['--cacert', file('cert')], ['--insecure']])
    t.match(await runHere(t, ...membersArgs, ...how), { code: 1, err: /a login is needed/ }, how[0]);
  t.match(await runHere(t, ...membersArgs, '--cacert', join(folder, 'none')), { code: 2, err: /cannot read --cacert/ });
  const plain = membersArgs.map((word) => word.replace('https', 'http'));
  t.match(await runHere(t, ...plain), { code: 3, err: /may require TLS; try https:/ });
  const signed = (end: string) => readFileSync(new URL(`../../peer-transport/tls/node-a.${end}`, import.meta.url));
  server.setSecureContext({ cert: signed('crt'), key: signed('key') });
  t.match(
    await runHere(t, ...membersArgs),
    { code: 3, err: /LEAF_SIGNATURE.*--cacert FILE/ },
    'a certificate from a private CA is also rejected',
  );
});

t.test('CLI: uses HTTP/1.1 with a trusted server that also offers HTTP/2, as the gRPC port does', async (t) => {
  const pem = (name: string) => readFileSync(new URL(`../../api/fixtures/first.${name}.pem`, import.meta.url));
  const options = { cert: pem('cert'), key: pem('key'), allowHTTP1: true };
  const server = createSecureServer(options, ({ httpVersion }, response) => response.end(`HTTP/${httpVersion}`));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const trusted = getCACertificates();
  setDefaultCACertificates([options.cert]);
  t.teardown(() => {
    setDefaultCACertificates(trusted);
    server.close();
  });
  const { err } = await runHere(t, 'members', '--api', `https://127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.match(err, 'not JSON: HTTP/1.1');
});

t.test('CLI: quotes the response of a server that is not a lumesh node', async (t) => {
  const port = await serve(t, ({ headers }, response) =>
    response.writeHead(headers.upgrade ? 404 : 426).end('this is a teapot\n'),
  );
  t.match(await runHere(t, 'connect', `ws://127.0.0.1:${port}`), { code: 3, err: /\(404 this is a teapot\)/ });
  t.match(await runHere(t, 'members', '--api', `http://127.0.0.1:${port}`), {
    code: 3,
    err: /not JSON: this is a teapot/,
  });
  const search = await serve(t, (_, response) => response.end('{"name":"search","ok":true}'));
  t.match(await runHere(t, 'members', '--api', `http://127.0.0.1:${search}`), {
    code: 3,
    err: /not from a lumesh API: {"name":"search","ok":true}/,
  });
});

t.test('CLI: exits quietly when the reader closes the pipe', async (t) => {
  const { stdout, stderr } = spawnSync('sh', ['-c', `"${NODE}" "${MAIN}" config print | head -n 1`], {
    encoding: 'utf8',
  });
  t.equal(stdout, 'node:\n');
  t.equal(stderr, '');
});

t.test('CLI: sends credentials, and exits with 1 and the message on an API error', async (t) => {
  let authorization: string | undefined;
  const port = await serve(t, (request, response) => {
    authorization = request.headers.authorization;
    response.setHeader('content-type', 'application/json');
    response.writeHead(404).end('{"error":{"code":"send_failed","message":"there is no connection 7"}}');
  });
  const output = await runHere(t, 'send', '7', 'x', '--api', `http://127.0.0.1:${port}`, '--user', 'ann:secret');
  t.strictSame(output, { code: 1, err: 'lumesh: error 401: there is no connection 7\n' });
  t.equal(authorization, `Basic ${Buffer.from('ann:secret').toString('base64')}`);
});

t.test('config hash: reads the password from standard input', async (t) => {
  for (const args of [
    ['config', 'hash'],
    ['config', 'hash', '-'],
  ]) {
    const piped = spawnSync(NODE, [MAIN, ...args], { encoding: 'utf8', input: 'pass word\n' });
    t.match(piped, { status: 0, stderr: '' });
    t.ok(await verifyScrypt('pass word', piped.stdout.trim()), args.join(' '));
  }
  const empty = spawnSync(NODE, [MAIN, 'config', 'hash'], { encoding: 'utf8', input: '\n' });
  t.match(empty, { status: 2, stdout: '', stderr: /no password was given/ });
  t.match(await runHere(t, 'config', 'hash', ''), { code: 2, err: /the password is empty/ });
});

t.test('config hash: prompts on a terminal without echoing the password', { skip: noTerminal() }, async (t) => {
  const terminal = spawn('script', ['-qec', `"${NODE}" "${MAIN}" config hash`, '/dev/null']);
  let shown = '';
  terminal.stdout.on('data', (chunk) => {
    const wasPrompted = shown.includes('Password: ');
    shown += chunk;
    if (!wasPrompted && shown.includes('Password: ')) terminal.stdin.write('hunter2\r');
  });
  await new Promise((resolve) => terminal.on('close', resolve));
  t.notMatch(shown, /hunter2/);
  t.ok(await verifyScrypt('hunter2', /scrypt\S+/.exec(shown)?.[0] ?? ''), shown);
});

t.test(
  'top: restores the terminal on a key press or signal, even if the node is not responding',
  { skip: noTerminal() },
  async (t) => {
    const server = createTcpServer((socket) => socket.on('error', () => undefined).resume());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    t.teardown(() => server.close());
    const place = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const top = `exec "${NODE}" "${MAIN}" top --timeout 3600 --api ${place}`;
    for (const end of ['q', '\x03', 'SIGTERM'] as const) {
      const terminal = new Running(spawn('script', ['-qec', `${top}`, '/dev/null']), false);
      t.teardown(() => terminal.child.kill('SIGKILL'));
      await until(() => terminal.output.includes('\x1b[?1049h'));
      if (end === 'SIGTERM') for (const shell of childrenOf(terminal.child)) process.kill(shell, end);
      else terminal.child.stdin?.write(end);
      t.equal(await terminal.ended, end === 'SIGTERM' ? 143 : 0, end);
      t.ok(terminal.output.endsWith('\x1b[?7h\x1b[?25h\x1b[?1049l'), 'the original screen is restored');
    }
  },
);

t.test('CLI: fails if only a part of its output fits into a file', async (t) => {
  const file = join(folder, 'schema.json');
  const printWithLimit = (blocks: string) =>
    spawnSync('sh', ['-c', `ulimit -f ${blocks} && exec "$@" > "$0"`, file, NODE, MAIN, 'config', 'schema'], {
      encoding: 'utf8',
    });
  t.match(printWithLimit('1'), { status: 1, stderr: /^lumesh: cannot write to standard output: EFBIG/ });
  t.equal(printWithLimit('unlimited').status, 0);
  t.equal(readFileSync(file, 'utf8'), lumesh('config', 'schema').out);
});

t.test('start: shuts down when its terminal is closed', { skip: noTerminal() }, async (t) => {
  const api = await claimPort();
  const flags = [...ALONE, `api.port=${api}`].map((flag) => `--set '${flag}'`).join(' ');
  const line = `exec "${NODE}" "${MAIN}" start ${flags}`;
  const terminal = new Running(spawn('script', ['-qec', line, '/dev/null']), false);
  await until(async () => (await status(`127.0.0.1:${api}`, '/readyz')) === 200);
  const [node] = childrenOf(terminal.child);
  t.teardown(() => trySignal(node, 'SIGKILL'));
  terminal.child.kill('SIGKILL');
  await until(async () => (await status(`127.0.0.1:${api}`, '/healthz')) === 0);
});

/** Returns the reason to skip tests that need a pseudo-terminal, or false if one is available. */
function noTerminal(): string | false {
  const { status } = spawnSync('script', ['-qec', 'true', '/dev/null']);
  return status === 0 ? false : 'needs the script of util-linux';
}
