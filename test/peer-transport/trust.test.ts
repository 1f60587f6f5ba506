/** Tests peer authentication and what both sides log when it fails. */
import { Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js';
import t, { type Test } from 'tap';
import { PATHS } from '../../src/peer-transport/dial.js';
import {
  newNonce,
  type ProofStep,
  prove,
  provenKey,
  validateGreeting,
  verifyProof,
} from '../../src/peer-transport/handshake.js';
import { deriveKeys } from '../../src/peer-transport/key-derivation.js';
import type { LinksOptions } from '../../src/peer-transport/options.js';
import { readBatch } from '../../src/wire/batch.js';
import { ChannelInterner } from '../../src/wire/string-interner.js';
import fc from '../support/property.js';
import { batchOf, rawPeer } from './peer.js';
import { recordEvents, startLinks, type TestNode, until } from './world.js';

const warnings = (node: TestNode) => node.log.lines.filter((line) => line.level === 'warn');

async function refusal(
  t: Test,
  dialer: Partial<LinksOptions>,
  listener: Partial<LinksOptions>,
  why: RegExp,
  logged = why,
) {
  const a = await startLinks('node-a', dialer);
  const b = await startLinks('node-b', listener);
  t.teardown(() => Promise.all([a.links.closeAll(), b.links.closeAll()]));
  const eventsA = recordEvents(a);
  const eventsB = recordEvents(b);
  a.links.dial(b.links.address());
  await until('the dial has ended', () => eventsA.ends.length === 1 && warnings(b).length === 1);
  t.match(eventsA.ends, [{ end: 'denied', text: why }]);
  t.match(warnings(a), [
    {
      message: 'cannot authenticate with another node; compare cluster.name, cluster.secret and cluster.tls',
      fields: { address: b.links.address(), why },
    },
  ]);
  t.match(warnings(b), [
    {
      message: 'refused a connection to cluster.port',
      fields: { remote: /^127\.0\.0\.1:\d+$/, peer: 'node-a', why: logged },
    },
  ]);
  t.notMatch(
    JSON.stringify([eventsA.ends, a.log.lines]),
    /node-b|blue/,
    'the dialer learns nothing about the listener',
  );
  t.equal(eventsA.opens.length + eventsB.opens.length, 0);
  t.equal(b.meter.counts.get('drops_total peer_denied'), 1);
  const transcript = JSON.stringify([a.log.lines, b.log.lines, eventsA.ends]);
  for (const secret of [dialer.secret, listener.secret])
    if (secret) t.notOk(transcript.includes(secret), 'the secret is not logged');
}

t.test('Handshake: rejects a node with a different cluster name, and both sides log the reason', (t) =>
  refusal(
    t,
    { clusterName: 'red' },
    { clusterName: 'blue' },
    /is a member of another cluster/,
    /is a member of another cluster: "red", expected "blue"/,
  ),
);

t.test('Handshake: rejects a node with a different secret, and both sides log the reason', (t) =>
  refusal(
    t,
    { secret: 'first-secret-of-some-length' },
    { secret: 'second-secret-of-some-length' },
    /does not know the cluster secret/,
  ),
);

t.test('Handshake: fails if only the listener has a secret', (t) =>
  refusal(t, { secret: '' }, { secret: 'second-secret-of-some-length' }, /does not know the cluster secret/),
);

t.test('Handshake: fails if only the dialer has a secret', (t) =>
  refusal(t, { secret: 'first-secret-of-some-length' }, { secret: '' }, /does not know the cluster secret/),
);

t.test('Handshake: the dialer rejects a listener that accepts it but does not know the secret', async (t) => {
  const server = new Server();
  const same = (bytes: Buffer) => bytes;
  const codec = {
    requestSerialize: same,
    requestDeserialize: same,
    responseSerialize: same,
    responseDeserialize: same,
  };
  const impostor = (call: ServerDuplexStream<Buffer, Buffer>) => {
    call.on('data', (bytes: Buffer) => {
      const [frame] = readBatch(bytes, 'link', new ChannelInterner(), 4096);
      if (frame.kind === 'greeting') {
        call.write(batchOf({ kind: 'challenge', nonce: newNonce(), link: 7 }));
      } else call.write(batchOf({ kind: 'welcome', maxFrameBytes: 0, nodeId: 'node-b', proof: Buffer.alloc(32) }));
    });
  };
  server.addService(
    { Control: { path: PATHS.control, requestStream: true, responseStream: true, ...codec } },
    { Control: impostor as never },
  );
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    );
  });
  t.teardown(() => server.forceShutdown());
  const a = await startLinks('node-a');
  t.teardown(() => a.links.closeAll());
  const recorded = recordEvents(a);
  a.links.dial(`127.0.0.1:${port}`);
  await until('the dial has ended', () => recorded.ends.length === 1);
  t.match(recorded.ends, [{ end: 'denied', text: 'the peer does not know the cluster secret' }]);
  t.match(warnings(a), [{ fields: { peer: '' } }]);
});

t.test('Handshake: a proof is valid only for its own step, key and transcript', async (t) => {
  const transcript = {
    cluster: 'c',
    dialer: 'a',
    listener: 'b',
    dialerNonce: newNonce(),
    listenerNonce: newNonce(),
    link: 1,
  };
  const key = Buffer.from('key');
  const steps: ProofStep[] = ['dialer control', 'listener control', 'dialer data', 'listener data'];
  for (const step of steps) {
    const proof = prove(key, step, transcript);
    for (const other of steps)
      t.equal(verifyProof(proof, key, other, transcript), other === step, `${step} as ${other}`);
    t.notOk(verifyProof(proof, Buffer.from('Key'), step, transcript));
    for (const [part, value] of Object.entries({ ...transcript, cluster: 'd', dialer: 'b', listener: 'a', link: 2 })) {
      const changed = value instanceof Uint8Array ? newNonce() : value;
      t.notOk(verifyProof(proof, key, step, { ...transcript, [part]: changed }), `another ${part}`);
    }
    t.notOk(verifyProof(proof.subarray(1), key, step, transcript));
    t.notOk(verifyProof(Buffer.alloc(0), key, step, transcript));
  }
});

t.test('Handshake: a proof is invalid if the boundary between two names moves', async (t) => {
  await fc.assert(
    fc.property(fc.string(), fc.string(), fc.string(), (a, b, c) => {
      const nonces = { dialerNonce: Buffer.alloc(32), listenerNonce: Buffer.alloc(32), link: 1 };
      const one = { cluster: a, dialer: `${b}${c}`, listener: '', ...nonces };
      const two = { cluster: a, dialer: b, listener: c, ...nonces };
      const key = Buffer.from('s');
      if (c !== '') t.notOk(verifyProof(prove(key, 'dialer data', one), key, 'dialer data', two));
    }),
    { numRuns: 30 },
  );
});

t.test('Handshake: rejects a greeting with a wrong version, node ID or nonce', async (t) => {
  const good = { version: 2, cluster: 'c', nodeId: 'n', nonce: newNonce() };
  t.equal(validateGreeting(good, 'c'), null);
  t.match(validateGreeting({ ...good, version: 9 }, 'c')?.sent, /uses version 9 .* expected 2/);
  t.match(validateGreeting({ ...good, nodeId: '' }, 'c')?.sent, /node id/);
  t.match(validateGreeting({ ...good, nodeId: 'n'.repeat(300) }, 'c')?.sent, /node id/);
  t.match(validateGreeting({ ...good, nonce: Buffer.alloc(3) }, 'c')?.sent, /nonce of 3 bytes/);
  t.ok(
    validateGreeting({ ...good, cluster: 'x'.repeat(5000) }, 'c')!.logged.length < 200,
    'long names are truncated in the log',
  );
});

t.test('Handshake: provenKey returns the matching key and accepts at most two proofs', async (t) => {
  const transcript = {
    cluster: 'c',
    dialer: 'a',
    listener: '',
    dialerNonce: newNonce(),
    listenerNonce: newNonce(),
    link: 1,
  };
  const [one, two, three] = ['one', 'two', 'three'].map((text) => Buffer.from(text));
  const proofs = (...keys: Buffer[]) => keys.map((key) => prove(key, 'dialer control', transcript));
  t.equal(provenKey(proofs(two), [one, two], 'dialer control', transcript), two);
  t.equal(
    provenKey(proofs(two, one), [one, two], 'dialer control', transcript),
    one,
    'the current key is preferred if both match',
  );
  t.equal(provenKey(proofs(three), [one, two], 'dialer control', transcript), null);
  t.equal(provenKey(proofs(three, three, one), [one, two], 'dialer control', transcript), null);
});

t.test('Secret rotation: nodes at adjacent stages can connect', async (t) => {
  const [before, after] = ['the secret of yesterday', 'the secret of tomorrow'];
  const stages: [string, string?][] = [[before], [after, before], [after]];
  for (const [i, [secret, previousSecret = '']] of stages.entries()) {
    for (const [j, [other, otherPrevious = '']] of stages.entries()) {
      const a = await startLinks('node-a', { secret, previousSecret });
      const b = await startLinks('node-b', { secret: other, previousSecret: otherPrevious });
      const [eventsA, eventsB] = [recordEvents(a), recordEvents(b)];
      a.links.dial(b.links.address());
      await until('the dial has succeeded or failed', () => eventsA.ends.length + eventsA.opens.length === 1);
      t.equal(eventsA.opens.length, Math.abs(i - j) < 2 ? 1 : 0, `stage ${i} dials stage ${j}`);
      if (eventsA.opens.length === 1) await until('both sides have it', () => eventsB.opens.length === 1);
      await Promise.all([a.links.closeAll(), b.links.closeAll()]);
    }
  }
});

t.test('Secret rotation: a changed secret applies to new links only', async (t) => {
  const a = await startLinks('node-a', { secret: 'the secret of tomorrow' });
  const b = await startLinks('node-b', { secret: 'the secret of yesterday' });
  t.teardown(() => Promise.all([a.links.closeAll(), b.links.closeAll()]));
  const [eventsA, eventsB] = [recordEvents(a), recordEvents(b)];
  a.links.dial(b.links.address());
  await until('the first dial is denied', () => eventsA.ends.length === 1);
  await b.links.changeSecret('the secret of tomorrow', 'the secret of yesterday');
  a.links.dial(b.links.address());
  await until('the link is open', () => eventsA.opens.length + eventsB.opens.length === 2);
  // The second change removes the previous secret while the keys of the first are still being derived.
  await Promise.all(
    ['the secret of tomorrow', ''].map((earlier) => b.links.changeSecret('another secret altogether', earlier)),
  );
  a.links.dial(b.links.address());
  await until('the third dial is denied', () => eventsA.ends.length === 2);
  t.match(eventsA.ends, [{ end: 'denied' }, { end: 'denied' }]);
});

t.test('GrpcTransport: warns about a short secret without logging it', async (t) => {
  for (const [secret, warned] of [
    ['', 0],
    ['swordfish', 1],
    ['0123456789abcdef', 0],
  ] as const) {
    const a = await startLinks('node-a', { secret });
    await a.links.closeAll();
    t.equal(warnings(a).filter(({ message }) => /openssl rand -hex 32/.test(message)).length, warned, `"${secret}"`);
    t.notMatch(JSON.stringify(a.log.lines), /swordfish/);
  }
});

t.test('Handshake: rejects invalid frame sequences without affecting other links', async (t) => {
  const a = await startLinks('node-a');
  const b = await startLinks('node-b');
  t.teardown(() => Promise.all([a.links.closeAll(), b.links.closeAll()]));
  const eventsA = recordEvents(a);
  const eventsB = recordEvents(b);
  a.links.dial(b.links.address());
  await until('the proper link is open', () => eventsA.opens.length + eventsB.opens.length === 2);
  const greeting = { kind: 'greeting', version: 2, cluster: 'test', nodeId: 'x', nonce: newNonce() } as const;
  const cases: [string, Buffer[], 'control' | 'data'][] = [
    ['random bytes', [Buffer.from('GET / HTTP/1.1')], 'control'],
    ['an empty batch', [Buffer.alloc(0)], 'control'],
    ['a frame before the handshake', [batchOf({ kind: 'ping', seq: 1, updates: [] })], 'control'],
    ['a proof before the greeting', [batchOf({ kind: 'proof', proofs: [Buffer.alloc(32)] })], 'control'],
    ['a second greeting', [batchOf(greeting), batchOf(greeting)], 'control'],
    ['a wrong proof', [batchOf(greeting), batchOf({ kind: 'proof', proofs: [Buffer.alloc(32)] })], 'control'],
    [
      'very many proofs',
      [batchOf(greeting), batchOf({ kind: 'proof', proofs: Array(50).fill(newNonce()) })],
      'control',
    ],
    ['a join of no link', [batchOf({ kind: 'join', link: 1, maxFrameBytes: 0, proof: Buffer.alloc(32) })], 'data'],
    ['a publish without a join', [batchOf({ kind: 'canary', id: 1 })], 'data'],
  ];
  for (const [what, batches, lane] of cases) {
    const intruder = rawPeer(b.links.address(), lane);
    for (const batch of batches) intruder.send(batch);
    await until(`${what} is refused`, () => intruder.end !== null);
    t.match(intruder.end, { code: 7, details: /^this node / }, what);
    const response = Buffer.concat([...intruder.received, Buffer.from(JSON.stringify(intruder.end))]).toString(
      'latin1',
    );
    t.notMatch(response, /node-b/, `${what}: the response does not reveal the node ID`);
    intruder.close();
  }
  t.equal(b.meter.counts.get('drops_total peer_denied'), cases.length);
  t.strictSame([eventsA.opens.length + eventsB.opens.length, eventsA.ends, eventsB.ends], [2, [], []]);
});

t.test('Handshake: rejects a join that is early or uses the proof of another step', async (t) => {
  const b = await startLinks('node-b');
  t.teardown(() => b.links.closeAll());
  recordEvents(b);
  const control = rawPeer(b.links.address());
  const nonce = newNonce();
  control.send(batchOf({ kind: 'greeting', version: 2, cluster: 'test', nodeId: 'x', nonce }));
  await until('the challenge is there', () => control.received.length === 1);
  const [challenge] = readBatch(control.received[0], 'link', new ChannelInterner(), 4096);
  if (challenge.kind !== 'challenge') throw new Error('expected a challenge');
  const transcript = {
    cluster: 'test',
    dialer: 'x',
    listener: '',
    dialerNonce: nonce,
    listenerNonce: challenge.nonce,
    link: challenge.link,
  };
  const join = { kind: 'join', link: challenge.link, maxFrameBytes: 0 } as const;
  const early = rawPeer(b.links.address(), 'data');
  const [key] = await deriveKeys('test', 'a secret of the tests');
  early.send(batchOf({ ...join, proof: prove(key, 'dialer data', transcript) }));
  await until('a join before the proof is refused', () => early.end !== null);
  t.match(early.end, { code: 7 });
  control.send(batchOf({ kind: 'proof', proofs: [prove(key, 'dialer control', transcript)] }));
  await until('the welcome is there', () => control.received.length === 2);
  const thief = rawPeer(b.links.address(), 'data');
  thief.send(batchOf({ ...join, proof: prove(key, 'listener control', { ...transcript, listener: 'node-b' }) }));
  await until('a join with a proof of another step is refused', () => thief.end !== null);
  t.match(thief.end, { code: 7 });
  for (const one of [control, early, thief]) one.close();
});
