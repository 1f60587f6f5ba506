import t from 'tap';
import { NodeDigests } from '../../../src/core/presence/node-digests.js';

const row = (client: string) => ({ client, user: '', info: '' });

t.test('NodeDigest: returns a multi-frame list when its last frame arrives', async (t) => {
  const report = new NodeDigests().of(1);
  report.resyncing.add('c');
  const update = (client: string, more: boolean, sum = 5) =>
    report.onPresenceUpdate({
      kind: 'presenceUpdate',
      channel: 'c',
      rows: [row(client)],
      gone: [],
      sum,
      whole: true,
      more,
    });
  t.strictSame([update('1', true), update('2', true)], [null, null]);
  t.ok(report.resyncing.has('c'));
  t.strictSame(update('3', false)?.rows, [row('1'), row('2'), row('3')]);
  t.notOk(report.resyncing.has('c'));
  t.strictSame(update('4', false, 0)?.rows, [row('4')]);
  t.strictSame([...report.sums], [], 'the checksum of an empty channel is removed');
});

t.test('NodeDigests: a digest takes effect when it is complete and replaces the previous one', async (t) => {
  const reports = new NodeDigests();
  const sendDigest = (channel: string, first: boolean, more: boolean): boolean =>
    reports.onPresenceDigest(1, { kind: 'presenceDigest', digest: 'd', entries: [{ channel, sum: 1 }], first, more });
  t.equal(sendDigest('a', true, true), false);
  t.equal(reports.of(1).digest, '');
  t.equal(sendDigest('b', false, false), true);
  t.strictSame([reports.of(1).digest, [...reports.of(1).sums.keys()]], ['d', ['a', 'b']]);
  t.equal(sendDigest('c', true, false), true);
  t.strictSame([...reports.of(1).sums.keys()], ['c']);
});
