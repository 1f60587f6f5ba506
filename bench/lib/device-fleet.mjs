/** Controls many devices. They run in other processes, which have their own open-file limits and do not delay the backend. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

const DEVICES_PER_PROCESS = 10_000;
/** A gradual connect has this many unfinished logins, which overloads no system. */
const CONCURRENT_LOGINS = 120;
const REPORT_MS = 5000;
const STUCK_MS = 60_000;

export class DeviceFleet {
  /** The number of devices that are not ready. */
  out = 0;
  /** The total time for which devices were not ready, after they had been. */
  offlineMs = 0;
  timeouts = 0;
  lastError = '';
  /** The IDs of all delivered messages. */
  received = new Set();
  #processes;
  #reportedAt = performance.now();

  /** `nodes` has the addresses that the load balancer uses. Call `poll` after you change it. */
  constructor(size, nodes, settings) {
    this.nodes = nodes;
    const start = () => fork(new URL('../clients/device-process.mjs', import.meta.url), [JSON.stringify(settings)]);
    this.#processes = Array.from({ length: Math.ceil(size / DEVICES_PER_PROCESS) }, start);
    for (const child of this.#processes)
      child.once('exit', (code) => {
        if (code) throw new Error(`a process with devices exited with status ${code}`);
      });
  }

  /** Connects or reconnects the devices of `users`, and updates the counters. */
  async poll(users = []) {
    const statuses = await Promise.all(
      this.#processes.map(async (child, i, { length }) => {
        child.send({ nodes: this.nodes, users: users.filter((user) => user % length === i) });
        return (await once(child, 'message'))[0];
      }),
    );
    for (const key of ['out', 'offlineMs', 'timeouts'])
      this[key] = statuses.reduce((sum, status) => sum + status[key], 0);
    for (const { received } of statuses) for (const id of received) this.received.add(id);
    this.lastError = statuses[0].lastError;
    if (this.out === 0 || performance.now() - this.#reportedAt < REPORT_MS) return;
    this.#reportedAt = performance.now();
    const error = this.lastError && `; last error: ${this.lastError}`;
    console.log(
      `  ${Math.round(process.uptime())} s: ${this.out} devices are not ready, ${this.timeouts} timeouts${error}`,
    );
  }

  /** Connects or reconnects the first `count` devices gradually. */
  async connect(count) {
    let progressAt = performance.now();
    for (let next = 0; next < count || this.out > 0; await sleep(50)) {
      const length = Math.min(count - next, CONCURRENT_LOGINS - this.out);
      if (length > 0) progressAt = performance.now();
      await this.poll(Array.from({ length }, () => next++));
      if (performance.now() - progressAt > STUCK_MS)
        throw new Error(`${this.out} devices cannot connect; the last error was: ${this.lastError}`);
    }
  }

  /** Polls until the condition holds or `maxSeconds` have elapsed. Resolves with the elapsed seconds. */
  async until(condition, maxSeconds) {
    const began = performance.now();
    for (; ; await sleep(250)) {
      await this.poll();
      const seconds = (performance.now() - began) / 1000;
      if (condition() || seconds >= maxSeconds) return seconds;
    }
  }

  close() {
    for (const child of this.#processes) child.disconnect();
  }
}
