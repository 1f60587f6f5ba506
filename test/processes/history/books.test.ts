/** Tests that the history model and its subscribers detect violations. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import t, { type Test } from 'tap';
import { WebSocketServer } from 'ws';
import type { NodeProcess } from '../process.js';
import { HistoryBook, positionOf } from './book.js';
import { Follower, script } from './follower.js';

t.test('History model: reports two messages at one position and one message at two positions', async (t) => {
  const book = new HistoryBook();
  book.accept('c', 'a', positionOf('e-1:1'));
  book.see('c', 'a', positionOf('e-1:1'));
  book.see('d', 'b', positionOf('e-1:1'));
  t.strictSame(book.problems, []);
  book.see('c', 'b', positionOf('e-1:1'));
  book.see('c', 'a', positionOf('e-2:2'));
  t.equal(book.problems.length, 2);
  t.equal(book.successions, 1);
  t.equal(book.topOf('c'), 1);
});

const message = (offset: number) => ({ op: 'message', data: `m${offset}`, position: `e:${offset}` });
const began = (offset: number, more = {}) => ({ op: 'subscribe', success: true, position: `e:${offset}`, ...more });

/**
 * Connects a subscriber to a server that sends one list of frames per connection and closes all connections but the
 * last.
 */
async function follow(t: Test, ...lives: readonly object[][]): Promise<{ book: HistoryBook; follower: Follower }> {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const book = new HistoryBook();
  const node = { addresses: { clients: [address] } } as unknown as NodeProcess;
  const follower = new Follower('f', 'c', script, book, () => node);
  t.teardown(() => {
    follower.end();
    server.close();
  });
  const all = new Promise<void>((resolve) => {
    let life = 0;
    server.on('connection', (socket) => {
      const said = lives[life++];
      socket.on('message', () => {
        for (const one of said) socket.send(JSON.stringify(one));
        if (life < lives.length) socket.close();
        else {
          socket.on('pong', () => resolve());
          socket.ping();
        }
      });
    });
  });
  void follower.follow();
  await all;
  return { book, follower };
}

t.test('History model: accepts a complete stream over two connections', async (t) => {
  const { book, follower } = await follow(
    t,
    [began(3), message(4)],
    [message(5), message(6), began(6, { recovered: true }), message(7)],
  );
  t.strictSame(book.problems, []);
  t.strictSame([follower.recovered, follower.unrecovered, follower.offset], [1, [], 7]);
  book.accept('c', 'm8', positionOf('e:8'));
  t.notOk(follower.isUpToDate);
});

t.test('History model: reports a gap, a duplicate and a false claim of recovery', async (t) => {
  for (const said of [
    [[began(3), message(5)]],
    [[began(3), message(4), message(4)]],
    [
      [began(3), message(4)],
      [message(6), began(6, { recovered: true })],
    ],
    [
      [began(3), message(4)],
      [message(5), began(6, { recovered: true })],
    ],
  ]) {
    const { book } = await follow(t, ...said);
    t.equal(book.problems.length, 1);
  }
});

t.test('History model: a subscriber continues from the new position after a failed recovery', async (t) => {
  const { book, follower } = await follow(
    t,
    [began(3)],
    [began(9, { recovered: false, reason: 'too_old' }), message(10)],
  );
  t.strictSame(book.problems, []);
  t.strictSame(follower.unrecovered, [{ follower: 'f', channel: 'c', reason: 'too_old', missed: 6 }]);
});
