/** On Deno, lumesh-client repeats a script call only if an HTTP/2 proxy has said that it did not process the call. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { constants, createSecureServer } from 'node:http2';
import { join } from 'node:path';
import t from 'tap';
import { Driver, JAVASCRIPT_DRIVER } from '../../clients/driver.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';

const DENO = 'node_modules/.cache/runtimes/node_modules/deno/deno';
const CERTIFICATE =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE';
const skip = missing(DENO, '--version') || missing('openssl', 'version');

/** Each case has the proxy's reaction to a call, and whether the client may repeat the call. */
const CASES = {
  // nginx does this to the calls in flight when a connection reaches `keepalive_requests`.
  'GOAWAY before the call': [({ session, id }) => session.goaway(0, id - 2), true],
  REFUSED_STREAM: [(stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM), true],
  'GOAWAY after the call, and a close': [({ session }) => session.destroy(), false],
  'a reset without an error': [(stream) => stream.close(), false],
  INTERNAL_ERROR: [(stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR), false],
};

t.test('lumesh-client on Deno repeats only the unprocessed calls over HTTP/2', { skip }, async (t) => {
  const folder = temporaryDirectory(t);
  const [key, cert] = [join(folder, 'key'), join(folder, 'cert')];
  execFileSync('openssl', [...CERTIFICATE.split(' '), '-keyout', key, '-out', cert], { stdio: 'ignore' });
  const reactions = [];
  const respond = (stream) => {
    stream.respond({ 'content-type': 'application/json' });
    stream.end('{"data":1}');
  };
  const server = createSecureServer({ key: readFileSync(key), cert: readFileSync(cert) });
  server.on('stream', (stream) => {
    stream.on('error', () => {}).resume();
    stream.once('end', () => (reactions.shift() ?? respond)(stream));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  const command = [DENO, 'run', '--no-config', `--cert=${cert}`, '--allow-net=127.0.0.1', JAVASCRIPT_DRIVER];
  const client = new Driver(t, command, { DENO_NO_UPDATE_CHECK: '1' });
  await client.run('connect', { url: `https://127.0.0.1:${server.address().port}` });
  for (const [name, [react, isRepeated]] of Object.entries(CASES)) {
    await client.run('callScript', { method: 'warm' });
    reactions.push(react);
    const result = await client.run('callScript', { method: 'bid' }).catch(({ code, executed }) => [code, executed]);
    t.strictSame(result, isRepeated ? 1 : ['unreachable', undefined], name);
  }
});
