import t from 'tap';
import { ClientOutput, type SendLimit } from '../../src/flow-control/client-output.js';
import { GRACE_BYTES } from '../../src/flow-control/write-grace.js';

class TestSession extends ClientOutput {
  bufferedBytes = 0;
  readonly events: string[] = [];

  send(bytes: number): string {
    const outcome = this.admit(bytes);
    if (outcome === 'sent') this.bufferedBytes += bytes;
    return outcome;
  }
  replay(bytes: number): void {
    this.addReplayCredit(bytes);
    this.bufferedBytes += bytes;
  }
  recordDrop(reason: string): void {
    this.events.push(reason);
  }
  protected disconnectSlow(): void {
    this.events.push('disconnect');
  }
  protected abort(): void {
    this.events.push('abort');
  }
}

const LIMIT: SendLimit = { maxBytes: 100, reason: 'slow_consumer' };

t.test('ClientOutput: disconnects a client over the limit and records one drop', async (t) => {
  const session = new TestSession(LIMIT);
  const outcomes = [60, 40, 1, 1].map((bytes) => session.send(bytes));
  t.strictSame(outcomes, ['sent', 'sent', 'slow_consumer', 'slow_consumer']);
  session.evict();
  t.strictSame(session.events, ['slow_consumer', 'disconnect', 'abort']);
});

t.test('ClientOutput: a transport that completes writes later has a limited grace in size and time', async (t) => {
  class TlsSession extends TestSession {
    protected override get completesWritesLater(): boolean {
      return true;
    }
  }
  const session = new TlsSession({ ...LIMIT, skip: true });
  t.strictSame(
    [100, 500, GRACE_BYTES].map((bytes) => session.send(bytes)),
    ['sent', 'sent', 'dropped'],
  );
  for (let tick = 0; tick < 4; tick++) await new Promise(setImmediate);
  t.equal(session.send(1), 'dropped');
});

t.test('ClientOutput: accepts a message larger than the limit if the buffer is empty', async (t) => {
  const session = new TestSession(LIMIT);
  t.equal(session.send(500), 'sent');
  t.equal(session.hasRoom(), false);
});

t.test('ClientOutput: skips messages and stays connected if the limit says so', async (t) => {
  const session = new TestSession({ ...LIMIT, skip: true });
  const outcomes = [90, 20, 10].map((bytes) => session.send(bytes));
  t.strictSame(outcomes, ['sent', 'dropped', 'sent']);
  t.strictSame(session.events, ['slow_consumer_skipped']);
});

t.test('ClientOutput: replayed bytes raise the limit until the client has read them', async (t) => {
  const session = new TestSession({ ...LIMIT, skip: true });
  session.replay(1000);
  t.strictSame([session.send(100), session.send(1)], ['sent', 'dropped']);
  session.bufferedBytes = 0;
  t.strictSame([session.send(100), session.send(1)], ['sent', 'dropped']);
});
