import t from 'tap';
import { Leader } from '../../../../src/core/history/leader/leader.js';
import { ReadHandler, type ReadReply, type ReadRequest } from '../../../../src/core/history/leader/read-handler.js';
import { LeaderState, UncommittedEntry } from '../../../../src/core/history/log/leader-state.js';
import { epoch, stub, testContext, testPages, testStore } from '../fixtures.js';

const REFUSED = { outcome: 'refused', epoch: '', offset: 0, success: 0, fail: 0, unconfirmed: [] } as const;
const entry = { key: '', by: 0, seq: 0, binary: false, data: new Uint8Array(1), ageMs: 0, headers: '' };

/** Creates the leader of `c`, with seven entries of which six are committed. Epoch `b-1` starts at offset 4. */
function setup() {
  const time = { now: 0 };
  const state = {
    mine: true,
    leads: true,
    differs: false,
    snapshot: new Uint8Array(3) as Uint8Array | null,
    confirmations: 0,
  };
  const clock = { now: () => time.now, after: () => () => {}, defer: () => {} };
  const logs = testStore(clock);
  const channelLog = logs.get('c');
  const epochHistory = [epoch('a-1', 1), epoch('b-1', 4)];
  logs.resetLog(channelLog, epochHistory, 0, 1);
  logs.applyRule(channelLog, { size: 100, ttlMs: 1000 });
  for (let i = 0; i < 7; i++) logs.append(channelLog, entry);
  const leaderState = new LeaderState('b-1', 6);
  leaderState.ready = true;
  const last = new UncommittedEntry(7, entry, () => {});
  leaderState.uncommitted.push(last);
  channelLog.leaderState = leaderState;
  const parked: { then: () => void; full: () => void }[] = [];
  const removals: ((purged: boolean) => void)[] = [];
  const pages = testPages();
  const handler = new ReadHandler(
    testContext({ clock }),
    stub({ logConsumer: { snapshot: () => state.snapshot } }),
    stub({
      logs,
      pages,
      leadership: { leaderStateOf: (one) => (state.leads ? one.leaderState : null), isAssigned: () => state.mine },
      leader: {
        park: (_stream, then, full) => void parked.push({ then, full }),
        remove: (_stream, _lead, _upTo, done) => void removals.push(done!),
        whenCommitted: Leader.prototype.whenCommitted,
      },
      replicator: { confirmLeadership: () => void state.confirmations++ },
      rulesDiffer: ({ isInternal }) => state.differs && !isInternal,
    }),
  );
  const replies: ReadReply[] = [];
  const read = (what: ReadRequest['what'], position = '', limit = 99, channel = 'c'): string => {
    const [name, offset] = position === '' ? ['', 0] : position.split(':');
    const request = {
      channel,
      what,
      epoch: name,
      offset: Number(offset),
      limit,
      size: 5,
      ttlMs: 500,
      durable: false,
      maxBytes: 0,
    };
    handler.read(request, (reply) => replies.push(reply));
    return responses();
  };
  const responses = (): string =>
    replies
      .splice(0)
      .map(({ outcome, lastOffset, firstOffset: first, entries }) =>
        outcome === 'ok' ? `${first} to ${first + entries.length - 1} of ${lastOffset}` : outcome,
      )
      .join();
  return { pages, time, state, logs, channelLog, last, epochHistory, parked, removals, read, responses };
}

t.test('ReadHandler: returns only committed entries for after, newest and head requests', async (t) => {
  const { time, channelLog, read } = setup();
  t.equal(read('after', 'a-1:2'), '3 to 6 of 6');
  t.equal(read('after', 'a-1:3', 2), '4 to 5 of 6');
  t.equal(read('after', 'b-1:6'), '7 to 6 of 6');
  t.equal(read('newest', '', 2), '5 to 6 of 6');
  t.equal(read('newest'), '1 to 6 of 6');
  t.equal(read('head'), '7 to 6 of 6');
  time.now = 999;
  t.equal(read('after', ':0'), '1 to 6 of 6', 'position 0 reads from the beginning');
  t.equal(channelLog.touchedAt, 999, 'a read refreshes the metadata TTL');
  time.now = 1000;
  t.equal(read('newest'), '7 to 6 of 6', 'expired entries are not returned');
});

t.test('ReadHandler: returns the reason why a position cannot be recovered', async (t) => {
  const { state, channelLog, epochHistory, read } = setup();
  const after = (...positions: string[]): string[] => positions.map((position) => read('after', position));
  t.strictSame(after('x-1:2', 'a-1:4', 'b-1:2', 'b-1:7'), [
    'unknown_epoch',
    'unknown_epoch',
    'unknown_epoch',
    'future',
  ]);
  t.equal(read('after', 'b-1:3'), '4 to 6 of 6', 'the offset just before an epoch is valid in that epoch');
  channelLog.log.shift();
  t.strictSame(after(':0', 'a-1:0', 'a-1:1'), ['too_old', 'too_old', '2 to 6 of 6']);
  state.differs = true;
  t.strictSame([read('after', 'b-1:5'), read('newest', '', 1)], ['rules_differ', '6 to 6 of 6']);
  state.differs = false;
  channelLog.epochHistory = [epochHistory[0], { ...epochHistory[1], unverified: true }];
  t.strictSame(after('a-1:2', 'b-1:5'), ['rules_differ', 'rules_differ']);
  channelLog.epochHistory = [{ ...epochHistory[0], unverified: true }, epochHistory[1]];
  t.strictSame(
    after('a-1:2', 'b-1:5'),
    ['rules_differ', '6 to 6 of 6'],
    'positions after the unverified epoch are recoverable',
  );
});

t.test('ReadHandler: confirms leadership before it rejects an unknown position', async (t) => {
  const { state, channelLog, parked, read, responses } = setup();
  channelLog.leaderState!.replicaIds = ['other'];
  t.strictSame([read('after', 'x-1:2'), read('after', 'b-1:7')], ['', '']);
  t.equal(state.confirmations, 2);
  for (const { then } of parked) then();
  t.equal(responses(), 'unknown_epoch,future');
  t.equal(read('after', 'a-1:4'), 'unknown_epoch', 'a known epoch and offset need no confirmation');
  t.equal(state.confirmations, 2);
});

t.test('ReadHandler: parks a read until the leader is ready and applies its policy to a new log', async (t) => {
  const { state, logs, channelLog, parked, read, responses } = setup();
  state.leads = false;
  t.strictSame([read('head'), read('head', '', 1, 'new'), read('head', '', 1, 'full')], ['', '', '']);
  t.strictSame([channelLog.maxEntries, logs.find('new')!.maxEntries, logs.find('new')!.ttlMs], [100, 5, 500]);
  state.leads = true;
  parked[0].then();
  parked[2].full();
  t.equal(responses(), '7 to 6 of 6,refused');
  state.mine = false;
  t.equal(read('head', '', 1, 'other'), 'refused');
  t.equal(logs.find('other'), undefined, 'no log is left behind');
});

t.test('ReadHandler: returns the member list only after the last change is committed', async (t) => {
  const { state, last, read, responses } = setup();
  const refused = { ...REFUSED };
  t.equal(read('members'), '');
  last.respondToPublisher({ ...refused, outcome: 'accepted' });
  t.equal(responses(), '8 to 8 of 7');
  const other = setup();
  other.read('members');
  other.last.respondToPublisher(refused);
  t.equal(other.responses(), 'refused');
  other.channelLog.leaderState!.uncommitted.shift();
  t.equal(other.read('members'), '8 to 8 of 7');
  state.snapshot = null;
  t.equal(read('members'), 'refused');
});

t.test('ReadHandler: returns the position after a purge, or refuses if the purge fails', async (t) => {
  const { removals, read, responses } = setup();
  t.strictSame([read('remove'), read('remove')], ['', '']);
  for (const [i, done] of removals.entries()) done(i === 0);
  t.equal(responses(), '7 to 6 of 6,refused');
});

t.test('ReadHandler: a purge waits for the uncommitted entries that are in doubt, and includes them', async (t) => {
  const purge = (outcome: string, stepsDown = false): string => {
    const { channelLog, removals, read, responses } = setup();
    read('remove');
    channelLog.leaderState!.inDoubtOffset = 8;
    removals.pop()!(true);
    t.strictSame([removals, responses()], [[], '']);
    const last = channelLog.leaderState!.uncommitted.last()!;
    if (stepsDown) channelLog.leaderState = null;
    last.respondToDuplicates(stub({ outcome }));
    for (const done of removals) done(true);
    return responses();
  };
  t.strictSame([purge('known'), purge('refused'), purge('known', true)], ['8 to 7 of 7', 'refused', 'refused']);
});

t.test('ReadHandler: rechecks its leadership and the retained offsets when a page arrives late', async (t) => {
  /** Starts a read, applies `meanwhile` before its page arrives, and returns the response. */
  const readLate = (
    what: ReadRequest['what'],
    meanwhile: (leader: ReturnType<typeof setup>) => void,
    isDamaged = false,
  ): string => {
    const leader = setup();
    let arrive = (): void => {};
    leader.pages.reader.read = ({ log }, { from, limit }, done) => {
      const page = log.from(from, limit);
      arrive = () => done(isDamaged ? 'damaged' : page);
    };
    t.equal(leader.read(what, 'a-1:1'), '');
    meanwhile(leader);
    arrive();
    return leader.responses();
  };
  const purge = (upTo: number) => (leader: ReturnType<typeof setup>) => leader.logs.remove(leader.channelLog, upTo);
  t.equal(readLate('after', purge(1)), '2 to 6 of 6');
  t.equal(readLate('after', purge(2)), 'too_old');
  t.equal(readLate('newest', purge(2)), '3 to 6 of 6');
  t.equal(readLate('newest', purge(6)), 'refused', 'the requester reads again');
  t.equal(readLate('after', purge(0), true), 'refused', 'damage is not reported as expiry');
  t.equal(
    readLate('after', ({ channelLog }) => channelLog.leaderState!.committed++),
    '2 to 6 of 7',
  );
  t.equal(
    readLate('after', ({ state }) => Object.assign(state, { leads: false })),
    'refused',
  );
  t.equal(
    readLate('after', ({ channelLog }) => Object.assign(channelLog, { leaderState: new LeaderState('c-1', 7) })),
    'refused',
  );
});
