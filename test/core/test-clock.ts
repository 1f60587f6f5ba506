/** Returns a virtual clock for unit tests. Time advances only through `pass`, and each event is its own iteration. */
import { SkewedClock } from '../../src/sim/world/skewed-clock.js';
import { type Host, VirtualTime } from '../../src/sim/world/time.js';

export function testClock() {
  const time = new VirtualTime();
  const host: Host = { alive: true, stalledUntil: 0, endTurn: () => clock.endTurn() };
  const clock = new SkewedClock(time, host, 1, 0);
  const pass = (ms: number): void => {
    clock.endTurn();
    for (const end = time.now + ms; time.step(end); );
  };
  return { time, host, clock, pass };
}
