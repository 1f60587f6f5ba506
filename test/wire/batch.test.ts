import t from 'tap';
import { presenceLogOf } from '../../src/core/channels/presence-log-name.js';
import type { Frame } from '../../src/core/frames/index.js';
import { BatchWriter, readBatch } from '../../src/wire/batch.js';
import type { WireLane } from '../../src/wire/frame-registry.js';
import { MalformedBatch } from '../../src/wire/protobuf.js';
import { ChannelInterner } from '../../src/wire/string-interner.js';
import fc from '../support/property.js';
import { ofLane } from './arbitrary.js';
import { LANES, library, plain, read, write } from './batch-helpers.js';

/** Returns the causes that readBatch reports for skipped frames and records. */
function skipped(bytes: Buffer, lane: WireLane): string[] {
  const causes: string[] = [];
  readBatch(bytes, lane, new ChannelInterner(), 1 << 20, (cause) => causes.push(cause));
  return causes;
}

t.test('Batch: frames of every kind survive a round trip in order', async (t) => {
  for (const lane of LANES) {
    const names = new ChannelInterner();
    await fc.assert(
      fc.property(fc.array(ofLane(lane), { maxLength: 30 }), (frames) => {
        const back = write(frames).flatMap((batch) => readBatch(batch, lane, names, 1 << 20));
        t.strictSame(plain(back), plain(frames));
      }),
    );
  }
});

t.test('Batch: a relay frame is accepted on the lane of the frames that it contains', async (t) => {
  const frames: Frame[] = [{ kind: 'canary', id: 7 }];
  for (const lane of ['control', 'data'] as const) {
    const relay: Frame = { kind: 'relay', from: 'a', to: 'b', lane, frames: lane === 'data' ? frames : [] };
    t.strictSame(plain(write([relay]).flatMap((batch) => read(batch, lane))), plain([relay]));
  }
});

t.test('BatchWriter: an unpaired surrogate in a key does not corrupt the surrounding frames', async (t) => {
  const more = {
    id: 1,
    channel: 'c',
    binary: false,
    data: new Uint8Array(1),
    seq: 1,
    after: 0,
    size: 1,
    ttlMs: 1,
    headers: '',
    durable: false,
  };
  const frames = ['\ud800é', '\ud800\ud800'].map((key): Frame => ({ kind: 'append', key, ...more }));
  const back = write(frames).flatMap((batch) => read(batch, 'data'));
  t.match(back, [
    { ...more, key: '\ufffdé' },
    { ...more, key: '\ufffd\ufffd' },
  ]);
});

t.test('readBatch: a durable batch with an unknown action is skipped', async (t) => {
  const bytes = library.serialize({ frames: [{ durableBatch: { segments: [{ action: 77 }] } }] });
  t.strictSame(skipped(bytes, 'data'), ['durableBatch.segments.action has the unknown value 77']);
});

t.test('readBatch: skips unknown fields', async (t) => {
  // A Publish with seq = 5 and the unknown fields 9 (varint), 10 (bytes), 11 (32 bits) and 12 (64 bits).
  const later = [0x48, 1, 0x52, 2, 7, 7, 0x5d, 1, 2, 3, 4, 0x61, 1, 2, 3, 4, 5, 6, 7, 8];
  const publish = Buffer.from([0x08, 5, ...later, 0x12, 1, 0x63]);
  const batch = Buffer.from([0x0a, publish.length + 2, 0x0a, publish.length, ...publish]);
  t.match(read(batch, 'data'), [{ kind: 'publish', seq: 5, channel: 'c' }]);
});

t.test('readBatch: throws MalformedBatch for a batch that is truncated at any position', async (t) => {
  await fc.assert(
    fc.property(ofLane('data'), fc.nat(), (frame, place) => {
      const [batch] = write([frame]);
      const cut = batch.subarray(0, 1 + (place % (batch.length - 1)));
      t.throws(() => read(cut, 'data'), MalformedBatch);
    }),
  );
});

t.test('readBatch: rejects an invalid frame with a message that names the fault', async (t) => {
  const one = (frame: object) => library.serialize({ frames: [frame] });
  const cases: [string, Buffer, WireLane, RegExp][] = [
    ['a frame of another lane', one({ ping: { seq: 1 } }), 'data', /unexpected ping frame on the data lane/],
    [
      'a handshake frame on an open lane',
      one({ greeting: {} }),
      'control',
      /unexpected greeting frame on the control lane/,
    ],
    ['a HELLO without its sender', one({ hello: { digest: 'x' } }), 'control', /hello\.self is missing/],
    ['a member without state', Buffer.from('0a07aa0104120228094a', 'hex'), 'control', /./],
    ['a publish without a channel', one({ publish: { seq: 1 } }), 'data', /publish frame has no channel/],
    ['a channel with white space', one({ publish: { channel: 'a b' } }), 'data', /white space/],
    ['counts that are not triples', one({ publishAck: { counts: [1, 2] } }), 'data', /expected a multiple of 3/],
    ['a number over 2^53', Buffer.from('0a0b0a09080fffffffffffffff', 'hex'), 'data', /./],
    [
      'a relay in a relay',
      one({ relay: { frames: [{ relay: {} }] } }),
      'control',
      /unexpected relay frame inside a relay frame/,
    ],
    ['an empty frame', Buffer.from([0x0a, 0]), 'data', /./],
  ];
  for (const [what, bytes, lane, message] of cases) {
    t.throws(() => read(bytes, lane), { name: 'MalformedBatch', message: message }, what);
  }
  const unknownState = one({ hello: { self: { state: 77 } } });
  t.throws(() => read(unknownState, 'control'), { message: /hello\.self\.state has the unknown value 77/ });
});

t.test('readBatch: skips and reports a frame with an unknown number', async (t) => {
  const unknown = Buffer.from([0x0a, 3, 0xf2, 0x03, 0]);
  const [known] = write([{ kind: 'canary', id: 7 }]);
  t.strictSame(read(Buffer.concat([unknown, known, unknown]), 'data'), [{ kind: 'canary', id: 7 }]);
  t.strictSame(skipped(Buffer.concat([unknown, known]), 'data'), ['unknown frame number 62']);
});

t.test('Batch: the writer and the reader both reject a frame over maxFrameBytes', async (t) => {
  const writer = new BatchWriter(1000, 500);
  const publish = {
    kind: 'publish',
    seq: 1,
    channel: 'c',
    binary: true,
    data: Buffer.alloc(600),
    epoch: '',
    offset: 0,
    headers: '',
  } as const;
  t.notOk(writer.add(publish));
  t.equal(writer.bytes, 0);
  t.equal(writer.take(), null);
  const [batch] = write([publish]);
  t.throws(() => readBatch(batch, 'data', new ChannelInterner(), 500), {
    message: /frame of \d+ bytes exceeds the limit of 500/,
  });
});

t.test('BatchWriter: puts a frame larger than maxBatchBytes in its own batch', async (t) => {
  const data = Buffer.alloc(300_000, 7);
  const small = {
    kind: 'publish',
    seq: 1,
    channel: 'c',
    binary: true,
    data: Buffer.from('x'),
    epoch: '',
    offset: 0,
    headers: '',
  } as const;
  const batches = write([small, { ...small, seq: 2, data }, { ...small, seq: 3 }]);
  t.equal(batches.length, 3);
  t.strictSame(
    batches.flatMap((batch) => read(batch, 'data')).map((frame) => (frame as typeof small).data.length),
    [1, 300_000, 1],
  );
});

t.test('BatchWriter: cut() starts a new batch', async (t) => {
  const writer = new BatchWriter(1000, 500);
  writer.add({ kind: 'canary', id: 1 });
  writer.cut();
  writer.cut();
  writer.add({ kind: 'canary', id: 2 });
  t.match(read(writer.take()!, 'data'), [{ id: 1 }]);
  t.match(read(writer.take()!, 'data'), [{ id: 2 }]);
  t.equal(writer.take(), null);
  t.equal(writer.bytes, 0);
});

t.test('ChannelInterner: returns the correct name when two names share a slot', async (t) => {
  const names = new ChannelInterner();
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < 10_000; i++) {
      const bytes = Buffer.from(`channel:${i}`);
      if (names.read(bytes, 0, bytes.length) !== `channel:${i}`) t.fail(`channel:${i}`);
    }
  }
});

t.test('readBatch: accepts a publish on a presence log', async (t) => {
  const name = presenceLogOf('here.a');
  const data = Buffer.from('x');
  const [batch] = write([
    { kind: 'publish', seq: 1, channel: name, binary: false, data, epoch: '', offset: 0, headers: '' },
  ]);
  t.match(read(batch, 'data'), [{ channel: name }]);
});

t.test('readBatch: a frame with an unknown enum value is skipped and the following frames are read', async (t) => {
  const canary = { kind: 'canary', id: 7 };
  for (const newer of [{ read: { what: 77 } }, { readAnswer: { outcome: 77 } }, { appended: { outcome: 77 } }]) {
    const frames = [newer, { canary }];
    t.strictSame(read(library.serialize({ frames }), 'data'), [canary], Object.keys(newer)[0]);
    const relay = { from: 'a', to: 'b', lane: 'data', frames };
    const [[kind, fields]] = Object.entries(newer);
    const cause = `${kind}.${Object.keys(fields)[0]} has the unknown value 77`;
    t.strictSame(skipped(library.serialize({ frames: [...frames, { relay }] }), 'data'), [cause, cause]);
    t.strictSame(read(library.serialize({ frames: [{ relay }] }), 'data'), [
      { ...relay, kind: 'relay', frames: [canary] },
    ]);
  }
});

t.test('readBatch: a relayed frame of an unknown kind is skipped', async (t) => {
  // A Relay (field 37) on the data lane that contains an empty frame with number 200 and a canary with id 7.
  const bytes = Buffer.from('0a10aa020d18012203c20c0022043a020807', 'hex');
  t.strictSame(skipped(bytes, 'data'), ['a relayed frame has an unknown number']);
  t.strictSame(read(bytes, 'data'), [
    { kind: 'relay', from: '', to: '', lane: 'data', frames: [{ kind: 'canary', id: 7 }] },
  ]);
});

t.test('readBatch: a member record with an unknown state is removed from the frame that carries it', async (t) => {
  const ping = { seq: 3, updates: [{ nodeId: 'newer', state: 77 }, { nodeId: 'known' }] };
  t.strictSame(skipped(library.serialize({ frames: [{ ping }] }), 'control'), [
    'ping.updates.state has the unknown value 77',
  ]);
  const [frame] = read(library.serialize({ frames: [{ ping }] }), 'control');
  t.strictSame(frame.kind === 'ping' && frame.updates.map(({ nodeId }) => nodeId), ['known']);
});
