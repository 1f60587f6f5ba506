/** Offers requests at a fixed rate without waiting for responses, and records the outcomes for each second. */
import { setTimeout as sleep } from 'node:timers/promises';

const STEP_MS = 10;

export class OfferedLoad {
  confirmed = 0;
  failed = 0;
  pending = 0;
  /**
   * The requests of each second: their number, and the delays of those that have been confirmed. `before` has the time and the
   * total of confirmations at the start of the second.
   */
  seconds = [];

  /** `send` resolves with true if the request was confirmed. */
  constructor(send) {
    this.send = send;
  }

  /** Offers `rate` requests per second, and resolves with the confirmations per second in that time. */
  async offer(rate, seconds) {
    const [began, before] = [performance.now(), this.confirmed];
    for (let second = 0; second < seconds; second++) {
      const record = { offered: Math.ceil(rate), delays: [], before: this.progress() };
      this.seconds.push(record);
      for (let i = 1; i <= record.offered; i++) {
        const due = began + 1000 * (second + i / record.offered);
        while (performance.now() < due) await sleep(STEP_MS);
        // The delay counts from the scheduled time, so that a late sender cannot hide it.
        this.pending++;
        void this.send().then((isConfirmed) => {
          this.pending--;
          if (!isConfirmed) return void this.failed++;
          this.confirmed++;
          record.delays.push(performance.now() - due);
        });
        // A sender that is behind its schedule must still read responses.
        if (i % 64 === 0) await new Promise(setImmediate);
      }
    }
    return (1000 * (this.confirmed - before)) / (performance.now() - began);
  }

  progress() {
    return { at: performance.now(), confirmed: this.confirmed };
  }

  /** Returns the lowest rate of confirmations in any `length` consecutive seconds among the last `seconds`. */
  worstRate(length, seconds) {
    const marks = [...this.seconds.slice(-seconds).map(({ before }) => before), this.progress()];
    const rateOf = (end, i) => (1000 * (end.confirmed - marks[i].confirmed)) / (end.at - marks[i].at);
    return Math.min(...marks.slice(length).map(rateOf));
  }

  /** Keeps `concurrency` requests in flight, and resolves with the confirmations per second. */
  async saturate(concurrency, seconds) {
    const began = performance.now();
    let confirmed = 0;
    const sender = async () => {
      while (performance.now() - began < 1000 * seconds) if (await this.send()) confirmed++;
    };
    await Promise.all(Array.from({ length: concurrency }, sender));
    return (1000 * confirmed) / (performance.now() - began);
  }
}
