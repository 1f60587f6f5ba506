/** Collects the measured pauses, and formats the table in docs/reference/failover.md. */

import { EVENTS } from './events.js';
import { INTERVAL_MS } from './publishers.js';
import type { TrafficClient } from './traffic.js';

const COLUMNS = ['restart', 'kill', 'lost', 'cut-off'];

export class Pauses {
  /** The longest pause in seconds, by kind of client, event and proxy. */
  private readonly seconds: Record<string, Record<string, Record<string, number>>> = {};

  add(event: string, clients: readonly TrafficClient[]): void {
    for (const { kind, proxy, progress } of clients) {
      this.seconds[kind] ??= {};
      this.seconds[kind][event] ??= {};
      const byProxy = this.seconds[kind][event];
      const pause = (progress.longestPauseMs - INTERVAL_MS) / 1000;
      byProxy[proxy.name] = Math.max(byProxy[proxy.name] ?? 0, pause);
    }
  }

  /** Each cell has the range over the proxies. */
  toMarkdown(): string {
    const row = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
    const cell = (byProxy: Record<string, number> = {}) => {
      const values = Object.values(byProxy).sort((a, b) => a - b);
      const texts = values.map((value) => value.toFixed(value < 0.95 ? 1 : 0));
      return [...new Set([texts[0], texts.at(-1)])].join('–');
    };
    const rows = Object.entries(this.seconds).map(([kind, byEvent]) => [
      kind,
      ...COLUMNS.map((event) => cell(byEvent[event])),
    ]);
    const head = ['Client', ...COLUMNS.map((event) => EVENTS[event].title)];
    return [row(head), `|${'---|'.repeat(head.length)}`, ...rows.map(row)].join('\n');
  }
}
