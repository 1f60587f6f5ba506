/** Tests mutual TLS between peers and certificate reloading. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { startLinks, startRecording, until } from './world.js';

const FOLDER = fileURLToPath(new URL('./tls', import.meta.url));
const file = (name: string) => join(FOLDER, name);
const tlsOf = (name: string, ca = 'ca') => ({
  cert: file(`${name}.crt`),
  key: file(`${name}.key`),
  ca: file(`${ca}.crt`),
});

const node = (t: Test, name: string, tls = tlsOf(name)) => startRecording(t, name, { tls, secret: '' });

t.test('Peer TLS: two nodes with certificates from the cluster CA open a link', async (t) => {
  const a = await node(t, 'node-a');
  const b = await node(t, 'node-b');
  a.links.dial(b.links.address());
  await until('the link is open', () => a.events.opens.length + b.events.opens.length === 2);
  t.strictSame(a.events.ends, []);
});

t.test('Peer TLS: a dialer with a certificate from another CA is rejected, and both sides log it', async (t) => {
  const a = await node(t, 'stranger');
  const b = await node(t, 'node-b');
  const [host, port] = b.links.address().split(':');
  await once(connect(Number(port), host).end().resume(), 'close');
  a.links.dial(b.links.address());
  await until('the dial has ended', () => a.events.ends.length === 1);
  t.match(a.events.ends, [{ end: 'denied', text: /^this node has an untrusted certificate/ }]);
  t.match(b.log.lines, [
    {
      level: 'warn',
      message: 'refused a connection to cluster.port',
      fields: { remote: /127/, why: /untrusted certificate: \w/ },
    },
  ]);
  t.equal(b.log.lines.length, 1, 'a plain port check is not logged');
  t.match(a.log.lines, [
    {
      level: 'warn',
      message: 'cannot authenticate with another node; compare cluster.name, cluster.secret and cluster.tls',
      fields: { address: b.links.address() },
    },
  ]);
});

t.test('Peer TLS: a listener with a certificate from another CA is rejected', async (t) => {
  const a = await node(t, 'node-a');
  const b = await node(t, 'stranger', tlsOf('stranger', 'ca'));
  a.links.dial(b.links.address());
  await until('the dial has ended', () => a.events.ends.length === 1);
  t.match(a.events.ends, [{ end: 'denied', text: /^TLS: / }]);
  t.match(a.log.lines, [
    {
      level: 'warn',
      message: 'cannot authenticate with another node; compare cluster.name, cluster.secret and cluster.tls',
      fields: { address: b.links.address() },
    },
  ]);
});

t.test('Peer TLS: nodes with and without TLS cannot connect in either direction', async (t) => {
  const none = { cert: '', key: '', ca: '' };
  const plain = await node(t, 'plain', none);
  const secure = await node(t, 'node-b');
  plain.links.dial(secure.links.address());
  await until('the plain dial has ended', () => plain.events.ends.length === 1);
  t.equal(plain.events.ends[0].end, 'unreachable');
  t.match(secure.log.lines, [
    {
      level: 'warn',
      message: 'refused a connection to cluster.port',
      fields: { remote: /127/, why: 'TLS: SSL wrong version number' },
    },
  ]);
  secure.links.dial(plain.links.address());
  await until('the secure dial has ended', () => secure.events.ends.length === 1);
  t.equal(secure.events.opens.length + plain.events.opens.length, 0);
});

t.test('Peer TLS: reloads changed certificates and keeps the current ones if the new files are invalid', async (t) => {
  const folder = t.testdir({});
  const mine = { cert: join(folder, 'cert'), key: join(folder, 'key'), ca: join(folder, 'ca') };
  const put = (cert: string, key: string, ca: string) => {
    writeFileSync(mine.cert, readFileSync(file(cert)));
    writeFileSync(mine.key, readFileSync(file(key)));
    writeFileSync(mine.ca, readFileSync(file(ca)));
  };
  put('node-b.crt', 'node-b.key', 'ca.crt');
  const b = await node(t, 'node-b', mine);
  const a = await node(t, 'node-a');
  a.links.dial(b.links.address());
  await until('the first link is open', () => a.events.opens.length + b.events.opens.length === 2);

  put('node-b.crt', 'node-a.key', 'ca.crt');
  await b.links.certificates.reload();
  t.match(b.log.lines.at(-1), {
    level: 'error',
    message: /cannot reload peer certificates/,
    fields: { error: /cluster\.tls/ },
  });
  a.links.dial(b.links.address());
  await until('the old certificate is still good', () => a.events.opens.length + b.events.opens.length === 4);

  put('stranger.crt', 'stranger.key', 'other-ca.crt');
  await b.links.certificates.reload();
  t.match(b.log.lines.at(-2), { level: 'warn', message: /has another authority/ });
  t.match(b.log.lines.at(-1), { level: 'info', message: 'peer certificates reloaded' });
  a.links.dial(b.links.address());
  await until('the certificate from another CA is rejected', () => a.events.ends.length === 1);
  t.match(a.events.ends, [{ end: 'denied' }]);
  const c = await node(t, 'stranger', tlsOf('stranger', 'other-ca'));
  c.links.dial(b.links.address());
  await until('a node of the new CA is accepted', () => c.events.opens.length === 1);
  t.strictSame(b.events.ends, [], 'open links stay open');
  b.links.dial(c.links.address());
  await until('the node dials with its new certificate', () => c.events.opens.length === 2);
});

t.test('Peer TLS: unreadable or mismatched files fail startup with the name of the setting', async (t) => {
  const start = (tls: { cert: string; key: string; ca: string }) => startLinks('x', { tls });
  await t.rejects(start({ ...tlsOf('node-a'), key: '/no/such/file' }), {
    message: /cluster\.tls\.key: .*no\/such\/file/,
  });
  await t.rejects(start({ ...tlsOf('node-a'), key: file('node-b.key') }), { message: /cluster\.tls: / });
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const folder = t.testdir({ 'rsa.key': String(privateKey.export({ type: 'pkcs8', format: 'pem' })) });
  await t.rejects(start({ ...tlsOf('node-a'), key: join(folder, 'rsa.key') }), {
    message: /does not match the private key/,
  });
  await t.rejects(start({ ...tlsOf('node-a'), ca: '' }), { message: /set cluster\.tls\.ca/ });
});
