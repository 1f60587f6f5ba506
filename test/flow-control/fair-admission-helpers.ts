import { Admission } from '../../src/flow-control/admission.js';
import { testClock } from '../core/test-clock.js';

export const ignore = () => {};

export const groupOf = (channel) => channel.slice(0, Math.max(0, channel.indexOf(':')));

export function setup(heapBytes = 2 ** 32, groupOf = undefined) {
  const { clock, pass } = testClock();
  const warnings = [];
  const log = { debug: ignore, info: ignore, warn: (_, fields) => warnings.push(fields), error: ignore };
  const admission = new Admission({ clock, log, meter: { count: ignore }, heapBytes, hasHistory: () => true, groupOf });
  const { requests } = admission;
  /** Completes `perSecond` operations in the order of their start. */
  const resource = (perSecond) => ({ perSecond, busyUntil: 0 });
  const work = (on, channel) => {
    const operation = requests.begin(channel);
    on.busyUntil = Math.max(on.busyUntil, clock.now()) + 1000 / on.perSecond;
    clock.after(on.busyUntil - clock.now(), () => requests.end(operation));
  };
  /** Without `channels`, every operation has a new channel. `group` returns the group of the nth channel. */
  const backend = (on, { user = '', channels = null, batch = 1, params = '', group = null } = {}) => {
    let sent = 0;
    const nextName = () => (channels ? `busy-${sent++ % channels}` : `${user}-${sent++}`);
    const nextChannel = () => (group === null ? nextName() : `${group(sent)}:${nextName()}`);
    const self = {
      started: 0,
      refused: 0,
      longestWaitMs: 0,
      send(count) {
        for (let i = 0; i < count; i++) {
          const [names, sentAt] = [Array.from({ length: batch }, nextChannel), clock.now()];
          const start = () => {
            self.started++;
            self.longestWaitMs = Math.max(self.longestWaitMs, clock.now() - sentAt);
            for (const name of names) work(on, name);
          };
          admission.admit({ params, user, channels: () => names, start, refuse: () => self.refused++ });
        }
      },
    };
    return self;
  };
  /** Each load is a backend and its number of requests per 20 ms. */
  const run = (seconds, ...loads) => {
    for (let step = 0; step < seconds * 50; step++) {
      for (const [sender, count] of loads) sender.send(count);
      pass(20);
    }
  };
  return { requests, warnings, clock, pass, resource, work, backend, run };
}
