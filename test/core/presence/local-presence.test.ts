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
  const told: { channel: string; rows: number }[] = [];
  const send = (_: string, frame: PresenceFrame): void => {
    if (frame.kind === 'presenceUpdate') told.push({ channel: frame.channel, rows: frame.rows.length });
  };
  const attendance = new LocalPresence({
    confirmations,
    log: quiet,
    meter: { count: () => {} },
    sequencer: () => 'n1',
    send,
    digest: () => '',
    clock,
  });
  let clients = 0;
  const join = (channel: string): void => {
    const subscriber = { id: `late ${++clients}`, presence: { user: '', info: '' } } as Subscriber;
    attendance.joined(channel, subscriber);
    for (const end of ends.splice(0)) end();
  };
  const run = (ms: number): void => {
    now += ms;
    for (const { fn } of timers.splice(0).filter(({ at }) => at <= now)) fn();
  };

  join('a');
  t.strictSame(told.splice(0), [{ channel: 'a', rows: 1 }]);
  now += 1;
  const channels = Array.from({ length: 2000 }, (_, i) => `c-${i}`);
  for (let round = 0; round < 5; round++)
    for (const channel of channels)
      attendance.joined(channel, { id: `${round}`, presence: { user: '', info: '' } } as Subscriber);
  for (const end of ends.splice(0)) end();
  t.strictSame(new Set(told.splice(0).map(({ rows }) => rows)), new Set([5]));
  for (let round = 0; round < 4; round++) for (const channel of channels) join(channel);
  t.strictSame(told, [], 'changes are delayed after a burst');
  attendance.flushOf('c-7');
  t.strictSame(told.splice(0), [{ channel: 'c-7', rows: 4 }], 'a query flushes its channel immediately');
  run(500);
  t.equal(told.length, channels.length - 1);
  t.strictSame(new Set(told.map(({ rows }) => rows)), new Set([4]));
});

t.test(
  'LocalPresence: splits full lists and digests into frames of limited size',
  async (t) => {
    const frames: PresenceFrame[] = [];
    const attendance = new LocalPresence({
      confirmations,
      log: quiet,
      meter: { count: () => {} },
      sequencer: (channel) => (channel === 'elsewhere' ? 'n2' : 'n1'),
      send: (nodeId, frame) => void (nodeId === 'n1' && frames.push(frame)),
      digest: () => 'view',
      clock: { now: () => 0, defer: () => {}, after: () => () => {} },
    });
    const join = (channel: string, id: string): void =>
      attendance.joined(channel, { id, presence: { user: id, info: '' } } as Subscriber);
    for (let i = 0; i < 700; i++) join('wide', `${i}`);
    for (let i = 0; i < 300; i++) join('even', `${i}`);
    for (let i = 0; i < 600; i++) join(`c-${i}`, 'one');
    join('elsewhere', 'one');
    t.equal(attendance.size, 1601);
    attendance.onRecall('n1', ['wide', 'even', 'unknown']);
    const attends = frames.splice(0).flatMap((frame) => (frame.kind === 'presenceUpdate' ? [frame] : []));
    t.strictSame(
      attends.map(({ channel, rows, gone, whole, more }) => [channel, rows.length, gone.length, whole, more].join(' ')),
      [
        'wide 300 0 true true',
        'wide 300 0 true true',
        'wide 100 0 true false',
        'even 300 0 true false',
        'unknown 0 0 true false',
      ],
    );
    t.equal(new Set(attends.flatMap(({ rows }) => rows.map(({ client }) => client))).size, 700);
    for (const _ of attendance.rollTo(['n1']));
    t.equal(frames[0].kind, 'presenceUpdate', 'pending changes are sent before the checksums');
    const rolls = frames.flatMap((frame) => (frame.kind === 'presenceDigest' ? [frame] : []));
    t.strictSame(
      rolls.map(({ digest, entries, first, more }) => [digest, entries.length, first, more].join(' ')),
      ['view 500 true true', 'view 102 false false'],
    );
    t.equal(new Map(rolls.flatMap(({ entries }) => entries.map(({ channel, sum }) => [channel, sum]))).size, 602);
  },
);

t.test(
  'LocalPresence: applies identity changes, hides a null identity and omits invalid fields',
  async (t) => {
    const told: string[] = [];
    const counted: string[] = [];
    const attendance = new LocalPresence({
      confirmations,
      log: quiet,
      meter: { count: (name, _by, label) => void counted.push(`${name}/${label}`) },
      sequencer: () => 'n1',
      send: (_, frame) => {
        if (frame.kind !== 'presenceUpdate') return;
        told.push(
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
      for (const channel of ['a', 'b']) attendance.flushOf(channel);
      return told.splice(0);
    };
    attendance.joined('a', client);
    t.strictSame(flushed(), ['a ann/']);
    attendance.say(client, { user: 'ann', info: '' }, ['a']);
    t.strictSame(flushed(), [], 'an unchanged identity sends nothing');
    attendance.say(client, { user: 'ann', info: 'away' }, ['a']);
    attendance.joined('b', client);
    t.strictSame(flushed(), ['a ann/away', 'b ann/away']);
    attendance.sayOn(client, null, ['a']);
    t.strictSame([flushed(), attendance.size], [['a -1'], 1]);
    attendance.say(client, null, []);
    attendance.left('b', client);
    attendance.joined('b', client);
    t.strictSame([flushed(), attendance.size], [['b -1'], 0]);
    t.strictSame(counted, []);
    for (const who of [
      { user: 'u'.repeat(256), info: '' },
      { user: '', info: 'é'.repeat(513) },
      { user: '\ud800', info: '' },
    ])
      attendance.say(client, who, ['b']);
    attendance.say(client, { user: 'u'.repeat(255), info: 'i'.repeat(1024) }, ['a']);
    t.strictSame(counted, Array(3).fill('drops_total/presence_too_large'));
    t.strictSame(flushed(), [`a ${'u'.repeat(255)}/${'i'.repeat(1024)}`, 'b /']);
  },
);
