/** The unread counts that nodes report to their subscriptions. */
import t from 'tap';
import { Reader } from '../../../../src/core/history/client/reader.js';
import { AckNotices } from '../../../../src/core/history/consumers/leader/ack-notices.js';
import { PageLoader } from '../../../../src/core/history/leader/page-loader.js';
import { formatPosition } from '../../../../src/core/history/log/position.js';
import { Room, reader } from './badges-helpers.js';

t.test('Badges: a message stops counting when it expires or is pushed out', async (t) => {
  const room = new Room({ ttlMs: 10_000, size: 4 });
  room.post(3);
  const { counts } = room.run(5000).open();
  room.post(2);
  t.equal(room.run(6000).fresh(), 2);
  t.strictSame([room.run(5000).fresh(), counts], [0, [3, 4, 2, 0]]);
});

t.test('Badges: a device learns of an acknowledgement whose notice was lost with its leader', async (t) => {
  const room = new Room();
  const [position] = room.post(2);
  const { counts } = room.open();
  t.capture(AckNotices.prototype, 'send');
  room.request(room.sites[2], { op: 'advance', id: reader, position });
  room.crash(room.sites[2]).run();
  t.strictSame(counts, [2, 1]);
});

t.test('Badges: members share one short read of a backlog, and later messages need none', async (t) => {
  const room = new Room();
  for (let i = 0; i < 5; i++) room.post(200);
  const loads = t.capture(PageLoader.prototype, 'loadPage', PageLoader.prototype.loadPage);
  const entriesRead = () => loads().reduce((sum, { args: [, from, to] }) => sum + to - from + 1, 0);
  const members = ['ann', 'bob', 'eve'].map((user) => room.open(room.sites[0], user));
  t.equal(entriesRead(), 128);
  room.erase(room.post(5));
  room.run(1000);
  t.strictSame([entriesRead(), members.flatMap(({ counts }) => counts)], [0, [100, 100, 100]]);
});

t.test('Badges: the leader sends no payloads for a count', async (t) => {
  const room = new Room();
  const positions = room.post(3, {}, new Uint8Array(1000));
  room.erase([positions[0]]);
  room.erase([positions[1]], true);
  const answers = t.capture(Reader.prototype, 'onReadAnswer', Reader.prototype.onReadAnswer);
  const bytesReceived = () =>
    answers()
      .flatMap(({ args: [, { entries }] }) => entries)
      .reduce((sum, { data }) => sum + data.length, 0);
  t.strictSame([room.fresh(), bytesReceived()], [2, 0]);
});

t.test('Badges: the leader loads large messages only once, and later changes still count', async (t) => {
  const room = new Room({ ttlMs: 60_000 });
  const large = new Uint8Array(20_000);
  const positions = room.post(5, {}, large);
  room.run(30_000).post(1, { erases: [formatPosition(positions[0])], edit: true }, large);
  room.post(1, {}, large);
  t.equal(room.fresh(), 6);
  const loads = t.capture(PageLoader.prototype, 'loadPage', PageLoader.prototype.loadPage);
  t.strictSame([room.fresh(), loads().filter(({ args: [, from, to] }) => from <= to).length], [6, 0]);
  room.erase([positions[1]]);
  t.equal(room.fresh(), 5);
  t.equal(room.run(35_000).fresh(), 1, 'the others have expired');
});
