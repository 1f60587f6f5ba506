/** Returns a virtual clock for unit tests. Time advances only through `pass`, and each event is its own iteration. */
import { SkewedClock } from '../../src/sim/world/skewed-clock.js';
import { type Host, VirtualTime } from '../../src/sim/world/time.js';

export function testClock() {
  const time = new VirtualTime();
  const host: Host = { alive: true, stalledUntil: 0, endTurn: () => clock.endTurn() };
  const clock = new SkewedClock(time, host, 1, 0);
  const pass = (ms: number): void => {
    clock.endTurn();
    for (const end = time.now + ms; time.step(end););
  };
  /** Blocks the event loop for `ms`. `input` arrives just before the end, after the timers that were due meanwhile. */
  const stall = (ms: number, input: () => void): void => {
    clock.endTurn();
    host.stalledUntil = time.now + ms;
    time.at(host.stalledUntil - 1, host, input);
    pass(ms + 10);
  };
  return { time, host, clock, pass, stall };
}
