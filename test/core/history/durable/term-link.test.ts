import t from 'tap';
import type { DurableBatch } from '../../../../src/core/frames/durable.js';
import { TermLink } from '../../../../src/core/history/durable/replication/term-link.js';
import { CHUNK_BYTES } from '../../../../src/core/history/log/wire-entries.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { entry } from '../fixtures.js';

function openLink() {
  const sent: DurableBatch[] = [];
  const peer = { session: {}, sendQueue: { sendUnsequenced: (batch: DurableBatch) => sent.push(batch) } };
  return { link: new TermLink(7, peer as unknown as Peer, () => {}), sent, peer };
}

const LARGE = [1, 2, 3, 4, 5].map((seq) => entry({ seq, data: new Uint8Array(CHUNK_BYTES / 2) }));

t.test('TermLink: stages a large copy, and reports it as synced only when its last batch is', async (t) => {
  const { link, sent } = openLink();
  let isSynced = false;
  link.send({ action: 'replace', channel: 'c', from: 4, entries: LARGE }, () => {
    isSynced = true;
  });
  link.flush();
  t.strictSame(
    sent.map(({ id, segments }) => `${id} ${segments.map(({ action, from }) => `${action} ${from}`)}`),
    ['1 stage 0', '2 stage 0', '3 replace 4'],
  );
  const other = openLink().link;
  t.strictSame(
    sent.map(({ segments }) => other.assemble(segments[0])?.entries.map(({ seq }) => seq)),
    [undefined, undefined, [1, 2, 3, 4, 5]],
  );
  link.receive({ ...sent[0], id: 0, synced: 2 });
  t.equal(isSynced, false);
  link.receive({ ...sent[0], id: 0, synced: 3 });
  t.equal(isSynced, true);
});

t.test('TermLink: splits a large append into consecutive appends', async (t) => {
  const { link, sent } = openLink();
  link.send({ action: 'append', channel: 'c', from: 4, entries: LARGE });
  link.flush();
  t.strictSame(
    sent.flatMap(({ segments }) => segments.map(({ action, from, entries }) => `${action} ${from}+${entries.length}`)),
    ['append 4+2', 'append 6+2', 'append 8+1'],
  );
});

t.test('TermLink: detects a missing batch, and sends nothing in a later session', async (t) => {
  const { link, sent, peer } = openLink();
  link.send({ action: 'append', channel: 'c', from: 1, entries: LARGE });
  const other = openLink().link;
  t.equal(other.receive(sent[0]), true);
  t.equal(other.receive({ ...sent[0], id: 3 }), false);
  const before = sent.length;
  peer.session = {};
  link.flush();
  t.equal(sent.length, before);
});

t.test('TermLink: each segment keeps the frame fields of earlier releases, and is restored from them', async (t) => {
  for (const [segment, frame] of [
    [
      { action: 'replace', from: 9, keptUpTo: 4 },
      { action: 'replace', from: 9, to: 4 },
    ],
    [
      { action: 'readEntries', requestId: 2, from: 3, to: 5, maxBytes: 70 },
      { action: 'read', requestId: 2, from: 3, to: 5, size: 70 },
    ],
    [
      { action: 'readAttachments', requestId: 2 },
      { action: 'read', requestId: 2, from: 0 },
    ],
    [
      { action: 'setAside', from: 3, to: 5 },
      { action: 'setAside', from: 3, to: 5 },
    ],
  ]) {
    const { link, sent } = openLink();
    link.send({ ...segment, channel: 'c' });
    link.flush();
    t.hasStrict(sent[0].segments[0], frame);
    t.hasStrict(link.assemble(sent[0].segments[0]), segment);
  }
});
