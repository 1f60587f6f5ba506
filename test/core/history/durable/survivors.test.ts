import t from 'tap';
import { ringOf } from '../../../../src/core/history/durable/model/roster.js';
import { Survivors } from '../../../../src/core/history/durable/model/survivors.js';
import { disks, roster, rosterLog } from './fixtures.js';

const SEVEN = roster(4, 'abcdefg');

/** Returns a channel whose replicas under `SEVEN` are exactly these nodes. */
function channelOn(nodeIds: string): string {
  const ring = ringOf(SEVEN);
  for (let i = 0; ; i++) if ([...ring.replicas(`c${i}`)].sort().join('') === nodeIds) return `c${i}`;
}

t.test('Survivors: only channels whose replicas are all missing wait, and the roster cannot settle', async (t) => {
  const survivors = new Survivors(rosterLog(SEVEN, roster(5, 'defg')), disks('defg'));
  t.strictSame(survivors.missing(channelOn('abc')), ['a', 'b', 'c']);
  t.strictSame(survivors.missing(channelOn('abd')), []);
  t.equal(survivors.isComplete, false);
  t.equal(new Survivors(rosterLog(SEVEN, roster(5, 'cdefg')), disks('cdefg')).isComplete, true);
});

t.test('Survivors: a channel on forgotten disks resumes, and only a later replica of it is trusted', async (t) => {
  const channel = channelOn('abc');
  const log = rosterLog(roster(2, 'abcdefg'), SEVEN, roster(5, 'defg'));
  t.strictSame(new Survivors({ ...log, forgotten: disks('ab') }, disks('defg')).missing(channel), ['c']);
  const survivors = new Survivors({ ...log, forgotten: disks('abc') }, disks('defg'));
  t.equal(survivors.isComplete, true);
  t.equal(survivors.judge(channel, 3, 'D'), 'unproven');
  t.equal(survivors.judge(channel, 5, 'D'), 'current');
});

t.test('Survivors: a replica from before the settled roster is used only if it is a restored one', async (t) => {
  const channel = channelOn('abc');
  const judge = (present: string, holder: string) =>
    new Survivors(rosterLog(SEVEN, roster(5, present)), disks(present)).judge(channel, 3, holder);
  t.equal(judge('abcdefg', 'A'), 'current');
  t.equal(judge('acdefg', 'A'), 'stale', 'the missing replica may be newer');
  t.equal(judge('abcdefg', 'D'), 'obsolete');
});
