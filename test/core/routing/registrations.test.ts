import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import { ChannelState, type Registration } from '../../../src/core/routing/channel-state.js';
import { Registrations } from '../../../src/core/routing/registrations.js';

/** Records the frames sent to one peer as `first: channels`, with a minus sign before unregistrations. */
function createRegistrations() {
  const frames: string[] = [];
  const sendControl = (frame: Frame): void => {
    if (frame.kind !== 'register') return;
    const names = frame.channels.map((name, i) => (frame.off.includes(i) ? `-${name}` : name));
    frames.push(`${frame.first}: ${names.length > 9 ? names.length : names.join(' ')}`);
  };
  const registrations = new Registrations({ session: {}, sendQueue: { sendControl } } as unknown as Peer);
  const acked: string[] = [];
  const acknowledge = (...runs: number[]): string[] => {
    registrations.acknowledge(runs, ({ channel }: Registration) => void acked.push(channel.name));
    return acked.splice(0);
  };
  return {
    frames,
    registrations,
    acknowledge,
    register: (name: string, on = true) => registrations.add(new ChannelState(name), on),
  };
}

t.test('Registrations: numbers entries consecutively and acknowledges each once, in any order', async (t) => {
  const { frames, registrations, acknowledge, register } = createRegistrations();
  t.ok(registrations.quiet);
  for (const name of ['a', 'b', 'c']) register(name);
  registrations.flush();
  registrations.flush();
  t.strictSame(acknowledge(2, 1), ['b']);
  t.notOk(registrations.quiet);
  register('d');
  register('a', false);
  registrations.flush();
  t.strictSame(frames, ['1: a b c', '4: d -a']);
  t.strictSame(acknowledge(1, 2), ['a'], 'b is not acknowledged twice');
  register('e');
  registrations.flush();
  t.equal(frames.at(-1), '6: e');
  t.strictSame(acknowledge(1, 1, 3, 1, 5, 9), ['c', 'a', 'e']);
  t.notOk(registrations.quiet);
  t.strictSame(acknowledge(4, 1), ['d']);
  t.ok(registrations.quiet);
});

t.test('Registrations: sends a frame as soon as it has 1,000 entries', async (t) => {
  const { frames, registrations, register } = createRegistrations();
  for (let i = 0; i < 1100; i++) register(`c${i}`);
  t.strictSame(frames, ['1: 1000']);
  registrations.flush();
  t.strictSame(frames, ['1: 1000', '1001: 100']);
});
