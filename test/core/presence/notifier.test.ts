import t from 'tap';
import { presenceLogOf } from '../../../src/core/channels/presence-log-name.js';
import { BlockAllocator } from '../../../src/core/history/log/block-allocator.js';
import { BlockCursor } from '../../../src/core/history/log/block-cursor.js';
import { ChannelLog } from '../../../src/core/history/log/channel-log.js';
import { EntryLog } from '../../../src/core/history/log/entry-log.js';
import { LeaderState } from '../../../src/core/history/log/leader-state.js';
import type { LedChannelLog } from '../../../src/core/history/memory/internal-logs.js';
import { writeChange } from '../../../src/core/presence/entry-codec.js';
import { PresenceNotifier } from '../../../src/core/presence/notifier.js';
import { PresenceLog } from '../../../src/core/presence/presence-log.js';
import { epoch } from '../history/fixtures.js';

/**
 * Creates the notifier of one channel. `world.listens` enables the hook, and `received` lists the clients in its
 * events.
 */
function setup() {
  const channelLog = new ChannelLog(presenceLogOf('room'), new EntryLog(new BlockCursor(new BlockAllocator())));
  channelLog.epochHistory = [epoch('e')];
  const led: LedChannelLog = { channelLog, leaderState: new LeaderState('e', 0) };
  const presenceLog = new PresenceLog('room', led, { write: () => true });
  const ends: (() => void)[] = [];
  const counted: string[] = [];
  const notifier = new PresenceNotifier({
    occupancy: { isActive: () => false, deliver: () => {} },
    meter: { count: (name, by) => void counted.push(`${by} ${name}`) },
    logs: {
      ledChannelLog: () => led,
      setCursor: (_, due) => {
        channelLog.notifyOffset = due;
      },
      advanceCursor: (_, { offset }) => {
        channelLog.notifyOffset = offset + 1;
      },
    },
    corrections: { opened: () => {}, delivering: () => () => {} },
    defer: (fn) => void ends.push(fn),
  });
  const write = (client: string): void => {
    const data = writeChange({ event: 'join', client, user: '', info: '', clients: 1, users: 1 });
    channelLog.log.push(++channelLog.lastOffset, { key: '', by: 0, seq: 0, binary: false, data, headers: '' }, 0);
    led.leaderState.committed = channelLog.lastOffset;
  };
  const turn = (...clients: string[]): void => {
    for (const client of clients) {
      write(client);
      notifier.committed('room', channelLog.lastOffset);
    }
    for (let end = ends.shift(); end !== undefined; end = ends.shift()) end();
  };
  const world = { listens: false };
  const received: string[] = [];
  const sizes: number[] = [];
  notifier.sink = {
    isActive: () => world.listens,
    deliver: (events, done) => {
      sizes.push(events.length);
      received.push(...events.map(({ client }) => client));
      done();
    },
  };
  return { notifier, channelLog, presenceLog, counted, write, turn, world, received, sizes };
}

t.test('PresenceNotifier: delivers only the events that occur while a hook is active', async (t) => {
  const { notifier, channelLog, presenceLog, counted, turn, world, received } = setup();
  channelLog.notifyOffset = 1;
  notifier.opened(presenceLog);
  turn('1', '2');
  t.equal(channelLog.notifyOffset, 0, 'the notification offset is 0 without a hook');
  world.listens = true;
  turn('3', '4');
  turn('5');
  t.equal(channelLog.notifyOffset, 6);
  world.listens = false;
  turn('6');
  world.listens = true;
  turn('7');
  t.strictSame(received, ['3', '4', '5', '7']);
  t.strictSame(counted, [], 'no notification is dropped');
});

t.test("PresenceNotifier: resumes from the previous leader's offset in batches of 100", async (t) => {
  const { notifier, channelLog, presenceLog, counted, write, turn, world, received, sizes } = setup();
  world.listens = true;
  for (let i = 1; i <= 255; i++) write(`${i}`);
  for (let i = 0; i < 4; i++) channelLog.log.shift();
  channelLog.notifyOffset = 3;
  notifier.opened(presenceLog);
  turn();
  t.strictSame(sizes, [100, 100, 51]);
  t.strictSame([received[0], received.at(-1)], ['5', '255']);
  t.strictSame(counted, ['2 presence_untold_total'], 'trimmed entries are counted as dropped');
  const other = setup();
  other.world.listens = true;
  other.write('before');
  other.notifier.opened(other.presenceLog);
  t.equal(other.channelLog.notifyOffset, 2, 'the notification offset is set before the first write');
  other.turn('after');
  t.strictSame(other.received, ['after']);
});

t.test('PresenceNotifier: stays busy between two batches', async (t) => {
  const { notifier, channelLog, presenceLog, write, turn } = setup();
  const running = [];
  notifier.sink = { isActive: () => true, deliver: (_events, done) => running.push(done) };
  for (let i = 1; i <= 150; i++) write(`${i}`);
  channelLog.notifyOffset = 1;
  notifier.opened(presenceLog);
  turn();
  running.shift()();
  t.equal(notifier.busy, 1);
  turn();
  running.shift()();
  turn();
  t.equal(notifier.busy, 0);
});
