/** lumesh-client and centrifuge-js on a channel without history, whose missed messages cannot be recovered. */
import { until } from '../../../support/until.js';
import { Traffic, type TrafficClient } from './traffic.js';

/** With this many publishes, round robin has used every node that still accepts them. */
const MESSAGES_IN_A_ROW = 12;

export class LiveTraffic extends Traffic {
  protected override readonly channel = 'news.live';
  protected override readonly subscriberKinds = ['centrifuge-js'];
  protected override readonly publisherKinds = ['lumesh-client `publish`'];

  /** Waits until all subscribers have received several consecutive new messages of each publisher. */
  override async flows(): Promise<void> {
    const isDelivered = (message: string) => this.subscribers.every(({ progress }) => progress.times.has(message));
    const waits = this.publishers.map(({ progress: { messages, problems }, proxy }) => {
      const from = messages.length;
      return until(() => {
        const latest = messages.slice(from).slice(-MESSAGES_IN_A_ROW);
        return problems.length > 0 || (latest.length === MESSAGES_IN_A_ROW && latest.every(isDelivered));
      }, `every publish through ${proxy.name} reaches all subscribers`);
    });
    await Promise.all(waits);
  }

  /** Call it after `flows`, while the fault lasts. A subscriber's pause ends with the last message that it has missed. */
  async endAfterFault(faultAt: number): Promise<TrafficClient[]> {
    const published = this.publishers.flatMap(({ progress }) => [...progress.times]);
    await this.flows();
    await Promise.all(this.publishers.map(({ progress }) => progress.stop()));
    this.t.strictSame(
      this.publishers.flatMap(({ progress }) => progress.problems),
      [],
      'no publish without history fails',
    );
    return this.subscribers.map((client) => {
      const missedAt = published.flatMap(([message, at]) => (client.progress.times.has(message) ? [] : at));
      client.progress.longestPauseMs = Math.max(client.progress.longestPauseMs, ...missedAt.map((at) => at - faultAt));
      return { ...client, kind: `${client.kind}, without history` };
    });
  }
}
