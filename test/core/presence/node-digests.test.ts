import t from 'tap';
import { Reports } from '../../../src/core/presence/node-digests.js';

const row = (client: string) => ({ client, user: '', info: '' });

t.test('NodeDigest: returns a multi-frame list when its last frame arrives', async (t) => {
  const report = new Reports().of(1);
  report.asked.add('c');
  const attend = (client: string, more: boolean, sum = 5) =>
    report.onAttend({ kind: 'presenceUpdate', channel: 'c', rows: [row(client)], gone: [], sum, whole: true, more });
  t.strictSame([attend('1', true), attend('2', true)], [null, null]);
  t.ok(report.asked.has('c'));
  t.strictSame(attend('3', false)?.rows, [row('1'), row('2'), row('3')]);
  t.notOk(report.asked.has('c'));
  t.strictSame(attend('4', false, 0)?.rows, [row('4')]);
  t.strictSame([...report.sums], [], 'the checksum of an empty channel is removed');
});

t.test('NodeDigests: a digest takes effect when it is complete and replaces the previous one', async (t) => {
  const reports = new Reports();
  const roll = (channel: string, first: boolean, more: boolean): boolean =>
    reports.onRoll(1, { kind: 'presenceDigest', digest: 'd', entries: [{ channel, sum: 1 }], first, more });
  t.equal(roll('a', true, true), false);
  t.equal(reports.of(1).digest, '');
  t.equal(roll('b', false, false), true);
  t.strictSame([reports.of(1).digest, [...reports.of(1).sums.keys()]], ['d', ['a', 'b']]);
  t.equal(roll('c', true, false), true);
  t.strictSame([...reports.of(1).sums.keys()], ['c']);
});
