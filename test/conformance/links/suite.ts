/**
 * A conformance suite for the Links port. It runs against both the gRPC transport and the simulator's in-memory
 * network. A World is a network of nodes that runs in real or virtual time.
 */
import type { Test } from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import type { Lane, LinkEnd, LinkEvents, LinkId, Links } from '../../../src/core/ports.js';

export interface Side {
  readonly links: Links;
  /** The address that other nodes dial. */
  readonly address: string;
  attach(events: LinkEvents): void;
}

export interface World {
  node(name: string): Promise<Side>;
  /** Terminates the node without closing its links. */
  kill(side: Side): void;
  /** Returns an address with no listener. */
  nobody(): Promise<string>;
  /** Runs the network until the condition holds, and fails if it never does. */
  until(what: string, condition: () => boolean): Promise<void>;
  end(): Promise<void>;
}

/** Records a node's link events, and throws if an event is emitted synchronously from a Links method. */
class Recorder implements LinkEvents {
  readonly opens: { link: LinkId; dialed: string | null; peer: string }[] = [];
  readonly ends: { link: LinkId; end: LinkEnd; text: string }[] = [];
  readonly frames: { link: LinkId; lane: Lane; frame: Frame }[] = [];
  readonly drains: { link: LinkId; lane: Lane }[] = [];
  calling = false;

  constructor(readonly side: Side) {
    side.attach(this);
  }

  get address(): string {
    return this.side.address;
  }

  dial(address: string): LinkId {
    return this.call(() => this.side.links.dial(address));
  }

  send(link: LinkId, lane: Lane, frames: readonly Frame[]): boolean {
    return this.call(() => this.side.links.send(link, lane, frames));
  }

  close(link: LinkId, reason: string): void {
    this.call(() => this.side.links.close(link, reason));
  }

  of(lane: Lane): Frame[] {
    return this.frames.filter((entry) => entry.lane === lane).map((entry) => entry.frame);
  }

  opened(link: LinkId, dialed: string | null, peer: string): void {
    this.assertAsync();
    this.opens.push({ link, dialed, peer });
  }

  received(link: LinkId, lane: Lane, frames: readonly Frame[]): void {
    this.assertAsync();
    for (const frame of frames) this.frames.push({ link, lane, frame });
  }

  drained(link: LinkId, lane: Lane): void {
    this.assertAsync();
    this.drains.push({ link, lane });
  }

  closed(link: LinkId, end: LinkEnd, text: string): void {
    this.assertAsync();
    this.ends.push({ link, end, text });
  }

  private call<T>(fn: () => T): T {
    this.calling = true;
    try {
      return fn();
    } finally {
      this.calling = false;
    }
  }

  private assertAsync(): void {
    if (this.calling) throw new Error('a Links method emitted an event synchronously');
  }
}

const ping = (seq: number): Frame => ({ kind: 'ping', seq, updates: [] });
const publish = (seq: number, bytes = 8): Frame => ({
  kind: 'publish',
  seq,
  channel: 'user:1',
  binary: true,
  epoch: '',
  offset: 0,
  headers: '',
  data: Buffer.alloc(bytes, seq),
});

/** Registers the suite under `name`. */
export function linksConformance(t: Test, name: string, makeWorld: () => Promise<World>): void {
  t.test(`Links conformance: ${name}`, async (t) => {
    const pair = async (t: Test) => {
      const world = await makeWorld();
      t.teardown(() => world.end());
      const a = new Recorder(await world.node('a'));
      const b = new Recorder(await world.node('b'));
      return { world, a, b };
    };
    const open = async (t: Test) => {
      const { world, a, b } = await pair(t);
      const ab = a.dial(b.address);
      await world.until('both sides are open', () => a.opens.length === 1 && b.opens.length === 1);
      return { world, a, b, ab, ba: b.opens[0].link };
    };

    t.test(
      "Links: a dial opens a link on both sides with the peer's ID, and only the dialer gets an address",
      async (t) => {
        const { a, b, ab, ba } = await open(t);
        t.strictSame(a.opens, [{ link: ab, dialed: b.address, peer: 'b' }]);
        t.strictSame(b.opens, [{ link: ba, dialed: null, peer: 'a' }]);
        t.strictSame([a.ends, b.ends], [[], []]);
      },
    );

    t.test('Links: the frames of a lane arrive unchanged and in order in both directions', async (t) => {
      const { world, a, b, ab, ba } = await open(t);
      for (let i = 1; i <= 50; i++) {
        a.send(ab, 'data', [publish(i), publish(i + 1000)]);
        a.send(ab, 'control', [ping(i)]);
        b.send(ba, 'control', [ping(-i + 100)]);
      }
      await world.until('all frames have arrived', () => b.frames.length === 150 && a.frames.length === 50);
      t.match(
        b.of('control').map((frame) => (frame as { seq: number }).seq),
        Array.from({ length: 50 }, (_, i) => i + 1),
      );
      t.match(
        b.of('data').map((frame) => (frame as { seq: number }).seq),
        Array.from({ length: 100 }, (_, i) => (i % 2 === 0 ? i / 2 + 1 : (i - 1) / 2 + 1001)),
      );
      t.match(b.of('data')[4], { kind: 'publish', channel: 'user:1', binary: true });
      t.strictSame([...(b.of('data')[4] as { data: Uint8Array }).data], [...Buffer.alloc(8, 3)]);
      t.equal((a.of('control')[49] as { seq: number }).seq, 50);
    });

    t.test('Links: a dial to an address with no listener is refused', async (t) => {
      const { world, a } = await pair(t);
      const link = a.dial(await world.nobody());
      await world.until('the dial has ended', () => a.ends.length === 1);
      t.match(a.ends, [{ link, end: 'refused' }]);
      t.notOk(a.send(link, 'control', [ping(1)]), 'sending on the failed link returns false');
    });

    t.test('Links: close() flushes queued frames and notifies only the peer', async (t) => {
      const { world, a, b, ab, ba } = await open(t);
      for (let i = 1; i <= 20; i++) a.send(ab, i % 2 ? 'data' : 'control', [i % 2 ? publish(i) : ping(i)]);
      a.close(ab, 'enough');
      t.notOk(a.send(ab, 'data', [publish(99)]), 'sending on a closed link returns false');
      await world.until('the peer sees the close', () => b.ends.length === 1);
      t.match(b.ends, [{ link: ba, end: 'ended' }]);
      t.equal(b.frames.length, 20);
      t.notOk(b.send(ba, 'control', [ping(1)]));
      t.strictSame(a.ends, []);
      a.close(ab, 'again');
      b.close(ba, 'again');
    });

    t.test('Links: a dial that is closed before it opens emits no events', async (t) => {
      const { world, a, b } = await pair(t);
      const given = a.dial(b.address);
      a.close(given, 'changed my mind');
      const openLink = a.dial(b.address);
      await world.until('the other dial is open', () => a.opens.length === 1);
      t.equal(a.opens[0].link, openLink);
      t.strictSame(a.ends, []);
    });

    t.test('Links: the links of a killed process are reset', async (t) => {
      const { world, a, b, ab } = await open(t);
      a.send(ab, 'control', [ping(1)]);
      await world.until('the ping has arrived', () => b.frames.length === 1);
      world.kill(b.side);
      await world.until('the link has ended', () => a.ends.length === 1);
      t.match(a.ends, [{ link: ab, end: 'reset' }]);
    });

    t.test('Links: two links between the same nodes are independent', async (t) => {
      const { world, a, b, ab } = await open(t);
      const second = a.dial(b.address);
      await world.until('the second is open', () => a.opens.length === 2 && b.opens.length === 2);
      t.not(second, ab);
      a.close(ab, 'the first goes');
      a.send(second, 'data', [publish(7)]);
      await world.until('the first has ended', () => b.ends.length === 1 && b.frames.length === 1);
      t.equal(b.frames[0].link, b.opens[1].link);
      t.equal(b.ends[0].link, b.opens[0].link);
    });

    t.test('Links: a full lane reports backpressure, loses no frames and reports when it has drained', async (t) => {
      const { world, a, b, ab } = await open(t);
      let sent = 0;
      while (a.send(ab, 'data', [publish(++sent, 60_000)])) if (sent > 1000) break;
      t.ok(sent <= 1000, 'the lane eventually becomes full');
      await world.until('the lane has drained', () => a.drains.length === 1);
      t.strictSame(a.drains, [{ link: ab, lane: 'data' }]);
      a.send(ab, 'data', [publish(++sent)]);
      await world.until('all frames have arrived', () => b.of('data').length === sent);
      t.strictSame(
        b.of('data').map((frame) => (frame as { seq: number }).seq),
        Array.from({ length: sent }, (_, i) => i + 1),
      );
    });
  });
}
