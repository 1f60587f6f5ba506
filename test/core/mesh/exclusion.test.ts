import t from 'tap';
import type { HistoryOutcome, Message } from '../../../src/core/message/message.js';
import { bytes, HistoryStage } from '../../sim/stages/history-stage.js';

t.test("Exclusion: subscribers and history readers get the publisher's headers unchanged", async (t) => {
  const stage = new HistoryStage({ nodes: 3 }).ready();
  const received: Message[] = [];
  stage.join(0, stage.client(0, { onMessage: (message) => received.push(message) > 0 }), 'h1');
  const exclude = stage.client(2).id;
  const all = ['', '{"tags":{"exclude":"x"}}'];
  for (const metadata of [{}, { tags: { exclude: 'x' } }])
    stage.call(1, (mesh, done) =>
      mesh.publish({ channel: 'h1', data: bytes('a'), binary: false }, { exclude, metadata }, done),
    );
  const read = stage.call<HistoryOutcome>(2, (mesh, done) => mesh.history.read('h1', {}, done));
  for (const messages of [received, read.ok ? read.messages : []])
    t.strictSame(
      messages.map((message) => [message.exclude, message.headers]),
      all.map((headers) => [exclude, headers]),
    );
});
