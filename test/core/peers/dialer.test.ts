/** Tests the dialer's retry schedule. */
import t from 'tap';
import { Dialer } from '../../../src/core/peers/dialer.js';
import { testClock } from '../test-clock.js';

/**
 * Creates a dialer. `end` finishes a dial, and `run` advances the clock and returns the time and address of each dial.
 */
function createDialer(wanted: (address: string) => boolean) {
  const { clock, pass } = testClock();
  const dials: string[] = [];
  const open = new Set<string>();
  const dialer = new Dialer(
    { redialMinMs: 100, redialMaxMs: 1000, healMs: 10_000 },
    {
      clock,
      random: { fraction: () => 0.5, uint32: () => 0 },
      wanted,
      isDialing: (address) => open.has(address),
      dial: (address) => {
        open.add(address);
        dials.push(`${clock.now()} ${address}`);
      },
      reconnectCandidates: () => ['x', 'y', 'z'],
    },
  );
  const end = (address: string, success: boolean): void => {
    open.delete(address);
    dialer.ended(address, success, 'nobody listens');
  };
  const run = (ms: number): string[] => {
    pass(ms);
    return dials.splice(0);
  };
  return { dialer, end, run };
}

t.test('Dialer: doubles the retry delay up to the maximum and resets it after a success', async (t) => {
  const { dialer, end, run } = createDialer(() => true);
  dialer.want('a');
  dialer.want('a');
  const all: string[] = run(0);
  t.equal(dialer.failureAt('a'), null);
  for (let i = 0; i < 6; i++) {
    end('a', false);
    dialer.want('a', 1);
    all.push(...run(1000));
  }
  t.equal(dialer.failureAt('a'), 'nobody listens');
  t.strictSame(all, ['0 a', '100 a', '1200 a', '2400 a', '3800 a', '5000 a', '6000 a']);
  end('a', true);
  t.equal(dialer.failureAt('a'), null);
  t.strictSame(run(5000), []);
  dialer.want('a', 50);
  t.strictSame(run(100), ['11050 a']);
  end('a', false);
  t.strictSame(run(99), []);
  t.strictSame(run(1), ['11200 a']);
});

t.test('Dialer: dials an unwanted address once on request, and a reconnect candidate periodically', async (t) => {
  const { dialer, end, run } = createDialer(() => false);
  dialer.want('a');
  t.strictSame(run(0), []);
  dialer.tryOnce('a');
  t.strictSame(run(0), ['0 a']);
  end('a', false);
  t.strictSame(run(5000), []);
  t.equal(dialer.failureAt('a'), null);
  dialer.start();
  t.strictSame(run(15_000), ['15000 y']);
  end('y', false);
  t.strictSame(run(10_000), ['25000 y']);
  dialer.stop();
  end('y', false);
  t.strictSame(run(50_000), []);
});

t.test('Dialer: limits first dials to a window that only fast dials enlarge', async (t) => {
  const { dialer, end, run } = createDialer(() => true);
  for (const address of 'abcdefgh') dialer.wantNew(address, 0);
  dialer.wantNew('c', 0);
  dialer.want('known');
  t.strictSame(run(500), ['0 a', '0 b', '0 known'], 'a redial does not wait for the window');
  end('a', true);
  t.strictSame(run(499), ['500 f'], 'a slow dial frees only its own slot');
  end('f', true);
  t.strictSame(run(0), ['999 e', '999 g']);
  end('b', false);
  t.strictSame(run(100), ['999 d', '1099 b'], 'a retry does not wait for the window');
  for (const address of 'egdch') end(address, true);
  t.strictSame(run(0), ['1099 h', '1099 c']);
  for (const address of 'ijk') dialer.wantNew(address, 0);
  t.strictSame(run(0), ['1099 i', '1099 j'], 'the next burst starts with the initial window');
});

t.test('Dialer: skips a queued first dial if the member has connected in the meantime', async (t) => {
  const wanted = new Set('abc');
  const { dialer, end, run } = createDialer((address) => wanted.has(address));
  for (const address of wanted) dialer.wantNew(address, 0);
  wanted.delete('c');
  end('a', true);
  t.strictSame(run(1000), ['0 a', '0 b']);
});
