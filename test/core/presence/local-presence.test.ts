import t from 'tap';
import type { PresenceFrame } from '../../../src/core/frames/presence.js';
import type { Subscriber } from '../../../src/core/ports.js';
import { LocalPresence } from '../../../src/core/presence/local-presence.js';

const confirmations = { added: () => {}, removed: () => {}, sent: () => {} };

const quiet = { debug() {}, info() {}, warn() {}, error() {} };

t.test('LocalPresence: sends a single join immediately and batches a burst of joins', async (t) => {
  let now = 0;
  const ends: (() => void)[] = [];
  const timers: { at: number; fn: () => void }[] = [];
  const clock = {
    now: () => now,
    defer: (fn: () => void) => void ends.push(fn),
    after: (ms: number, fn: () => void) => {
      timers.push({ at: now + ms, fn });
      return () => {};
    },
  };
  const updates: { channel: string; rows: number }[] = [];
  const send = (_: string, frame: PresenceFrame): void => {
    if (frame.kind === 'presenceUpdate') updates.push({ channel: frame.channel, rows: frame.rows.length });
  };
  const localPresence = new LocalPresence({
    confirmations,
    maxInfoBytes: 1024,
    log: quiet,
    meter: { count: () => {} },
    leaderOf: () => 'n1',
    send,
    digest: () => '',
    clock,
  });
  let clients = 0;
  const join = (channel: string): void => {
    const subscriber = { id: `late ${++clients}`, presence: { user: '', info: '' } } as Subscriber;
    localPresence.joined(channel, subscriber);
    for (const end of ends.splice(0)) end();
  };
  const run = (ms: number): void => {
    now += ms;
    for (const { fn } of timers.splice(0).filter(({ at }) => at <= now)) fn();
  };

  join('a');
  t.strictSame(updates.splice(0), [{ channel: 'a', rows: 1 }]);
  now += 1;
  const channels = Array.from({ length: 2000 }, (_, i) => `c-${i}`);
  for (let round = 0; round < 5; round++)
    for (const channel of channels)
      localPresence.joined(channel, { id: `${round}`, presence: { user: '', info: '' } } as Subscriber);
  for (const end of ends.splice(0)) end();
  t.strictSame(new Set(updates.splice(0).map(({ rows }) => rows)), new Set([5]));
  for (let round = 0; round < 4; round++) for (const channel of channels) join(channel);
  t.strictSame(updates, [], 'changes are delayed after a burst');
  localPresence.flushChannel('c-7');
  t.strictSame(updates.splice(0), [{ channel: 'c-7', rows: 4 }], 'a query flushes its channel immediately');
  run(500);
  t.equal(updates.length, channels.length - 1);
  t.strictSame(new Set(updates.map(({ rows }) => rows)), new Set([4]));
});

t.test('LocalPresence: splits full lists and digests into frames of limited size', async (t) => {
  const frames: PresenceFrame[] = [];
  const localPresence = new LocalPresence({
    confirmations,
    maxInfoBytes: 1024,
    log: quiet,
    meter: { count: () => {} },
    leaderOf: (channel) => (channel === 'elsewhere' ? 'n2' : 'n1'),
    send: (nodeId, frame) => void (nodeId === 'n1' && frames.push(frame)),
    digest: () => 'view',
    clock: { now: () => 0, defer: () => {}, after: () => () => {} },
  });
  const join = (channel: string, id: string): void =>
    localPresence.joined(channel, { id, presence: { user: id, info: '' } } as Subscriber);
  for (let i = 0; i < 700; i++) join('wide', `${i}`);
  for (let i = 0; i < 300; i++) join('even', `${i}`);
  for (let i = 0; i < 600; i++) join(`c-${i}`, 'one');
  join('elsewhere', 'one');
  t.equal(localPresence.size, 1601);
  localPresence.onPresenceResync('n1', ['wide', 'even', 'unknown']);
  const updateFrames = frames.splice(0).flatMap((frame) => (frame.kind === 'presenceUpdate' ? [frame] : []));
  t.strictSame(
    updateFrames.map(({ channel, rows, gone, whole, more }) =>
      [channel, rows.length, gone.length, whole, more].join(' '),
    ),
    [
      'wide 300 0 true true',
      'wide 300 0 true true',
      'wide 100 0 true false',
      'even 300 0 true false',
      'unknown 0 0 true false',
    ],
  );
  t.equal(new Set(updateFrames.flatMap(({ rows }) => rows.map(({ client }) => client))).size, 700);
  for (const _ of localPresence.sendDigests(['n1']));
  t.equal(frames[0].kind, 'presenceUpdate', 'pending changes are sent before the checksums');
  const digests = frames.flatMap((frame) => (frame.kind === 'presenceDigest' ? [frame] : []));
  t.strictSame(
    digests.map(({ digest, entries, first, more }) => [digest, entries.length, first, more].join(' ')),
    ['view 500 true true', 'view 102 false false'],
  );
  t.equal(new Map(digests.flatMap(({ entries }) => entries.map(({ channel, sum }) => [channel, sum]))).size, 602);
});

t.test('LocalPresence: applies identity changes, hides a null identity and omits invalid fields', async (t) => {
  const updates: string[] = [];
  const counted: string[] = [];
  const localPresence = new LocalPresence({
    confirmations,
    maxInfoBytes: 1024,
    log: quiet,
    meter: { count: (name, _by, label) => void counted.push(`${name}/${label}`) },
    leaderOf: () => 'n1',
    send: (_, frame) => {
      if (frame.kind !== 'presenceUpdate') return;
      updates.push(
        [
          frame.channel,
          ...frame.rows.map(({ user, info }) => `${user}/${info}`),
          ...frame.gone.map((id) => `-${id}`),
        ].join(' '),
      );
    },
    digest: () => '',
    clock: { now: () => 0, defer: () => {}, after: () => () => {} },
  });
  const client = { id: '1', presence: { user: 'ann', info: '' } } as Subscriber;
  const flushed = (): string[] => {
    for (const channel of ['a', 'b']) localPresence.flushChannel(channel);
    return updates.splice(0);
  };
  localPresence.joined('a', client);
  t.strictSame(flushed(), ['a ann/']);
  localPresence.setIdentity(client, { user: 'ann', info: '' }, ['a']);
  t.strictSame(flushed(), [], 'an unchanged identity sends nothing');
  localPresence.setIdentity(client, { user: 'ann', info: 'away' }, ['a']);
  localPresence.joined('b', client);
  t.strictSame(flushed(), ['a ann/away', 'b ann/away']);
  localPresence.setIdentityOn(client, null, ['a']);
  t.strictSame([flushed(), localPresence.size], [['a -1'], 1]);
  localPresence.setIdentity(client, null, []);
  localPresence.left('b', client);
  localPresence.joined('b', client);
  t.strictSame([flushed(), localPresence.size], [['b -1'], 0]);
  t.strictSame(counted, []);
  for (const identity of [
    { user: 'u'.repeat(256), info: '' },
    { user: '', info: 'é'.repeat(513) },
    { user: '\ud800', info: '' },
  ])
    localPresence.setIdentity(client, identity, ['b']);
  localPresence.setIdentity(client, { user: 'u'.repeat(255), info: 'i'.repeat(1024) }, ['a']);
  t.strictSame(counted, Array(3).fill('drops_total/presence_too_large'));
  t.strictSame(flushed(), [`a ${'u'.repeat(255)}/${'i'.repeat(1024)}`, 'b /']);
});

t.test('LocalPresence: splits members with large info into frames that fit the smallest frame limit', async (t) => {
  const frames: [rows: number, more: boolean][] = [];
  const localPresence = new LocalPresence({
    confirmations,
    maxInfoBytes: 16_384,
    log: quiet,
    meter: { count: () => {} },
    leaderOf: () => 'n1',
    send: (_, frame) => void (frame.kind === 'presenceUpdate' && frames.push([frame.rows.length, frame.more])),
    digest: () => '',
    clock: { now: () => 0, defer: () => {}, after: () => () => {} },
  });
  const presence = { user: '', info: 'é'.repeat(8192) };
  for (let id = 1; id <= 5; id++) localPresence.joined('a', { id: `${id}`, presence, onMessage: () => true });
  localPresence.flushChannel('a');
  t.strictSame(frames, [
    [2, true],
    [2, true],
    [1, false],
  ]);
});
