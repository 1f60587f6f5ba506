/** The records of purges, without a cluster. */
import t from 'tap';
import { recordPurges } from '../../../src/node/activity/purges.js';
import { RETENTION_MS, Records } from '../../../src/node/activity/timeline/records.js';
import { findMessages } from '../../../src/node/activity/timeline/search.js';

function search(records: Records, target = { user: '', client: '', channel: 'jobs' }, channels: string[] = []) {
  const steps = findMessages(records, target, { from: 1, to: Number.MAX_SAFE_INTEGER }, { channels, hosts: [] });
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

t.test('Purges: an unconfirmed purge is recorded as such, and expires', async (t) => {
  const records = new Records(0);
  recordPurges({ records, tracer: null })('jobs', null);
  t.match(search(records).own, [{ event: 'purge', reason: 'unconfirmed', text: /may have taken effect/ }]);
  Array.from(records.eraseExpired(Date.now() + 2 * RETENTION_MS));
  t.strictSame(search(records).own, []);
});

t.test('Purges: a search reports that older purges were overwritten', async (t) => {
  const records = new Records(0);
  const record = recordPurges({ records, tracer: null });
  for (let offset = 1; offset <= 17; offset++) record('jobs', offset);
  t.match(search(records).losses, [{ subject: 'purges' }]);
});

t.test('Purges: overwritten purges take one place in the note, however many channels a user has', async (t) => {
  const records = new Records(0);
  const record = recordPurges({ records, tracer: null });
  for (let user = 0; user < 10_000; user++) record(`user:${user}`, 1);
  const { losses } = search(records, { user: 'ann', client: '', channel: '' }, ['a', 'b', 'c']);
  t.strictSame(
    losses.map(({ subject }) => subject),
    ['purges'],
  );
});

t.test('Purges: a record keeps no part of the longer one that it overwrites', async (t) => {
  const records = new Records(0);
  const record = recordPurges({ records, tracer: null });
  for (let i = 0; i < 4000; i++) record(`${i}:a-long-and-private-name`, 1);
  for (let i = 0; i < 10_000; i++) record(`${i}`, 1);
  t.strictSame(
    records.purges.memory.blocks.map(({ bytes }) => bytes.includes('private')),
    [false],
  );
});
