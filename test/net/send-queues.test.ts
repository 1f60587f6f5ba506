import t from 'tap';
import { stalledSendQueues } from '../../src/net/send-queues.js';

const table = (...rows: string[]): string =>
  `  sl  local_address rem_address   st\n${rows.map((row, i) => `   ${i}: ${row}  0  0 1234\n`).join('')}`;
const MAPPED = '0000000000000000FFFF00000200000A';

t.test('Send queues: reports peers that do not read or respond, but not output in transit', async (t) => {
  const directory = t.testdir({
    tcp: table(
      '0100000A:0050 0200000A:0001 01 00000100:00000000 04:00000014 00000000',
      '0100000A:0050 0200000A:0002 01 00000200:00000000 01:00000014 00000002',
      // In transit, after one lost packet, without output, and already closed.
      '0100000A:0050 0200000A:0003 01 00100000:00000000 01:00000014 00000000',
      '0100000A:0050 0200000A:0004 01 00100000:00000000 01:00000014 00000001',
      '0100000A:0050 0200000A:0005 01 00000000:00000100 04:00000014 00000000',
      '0100000A:0050 0200000A:0006 04 00100000:00000000 04:00000014 00000000',
    ),
    tcp6: table(`${MAPPED}:0051 ${MAPPED}:0003 01 00000400:00000000 04:00000014 00000000`),
  });
  t.strictSame(
    [...stalledSendQueues(directory)].map(([port, peers]) => [port, Object.fromEntries(peers)]),
    [
      [80, { '10.0.0.2:1': 256, '10.0.0.2:2': 512 }],
      [81, { '10.0.0.2:3': 1024 }],
    ],
  );
  t.equal(stalledSendQueues(`${directory}/missing`).size, 0);
});
