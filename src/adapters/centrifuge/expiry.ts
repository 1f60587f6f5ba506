/** Client timers: sends pings, and expires connections and subscriptions that are not refreshed. */
import type { Client } from './client.js';
import { DISCONNECTS, UNSUBSCRIBES } from './codes.js';
import type { AdapterContext } from './context.js';
import { newInfoError, setInfo } from './refresh.js';
import type { Expirable } from './subscription.js';
import type { Subscriptions } from './subscriptions.js';

/** How long after expiry a new token or the script's result is still accepted. */
const GRACE_SECONDS = 25;
/** Timeout for the connect command. */
const STALE_SECONDS = 10;

export class Expiry {
  constructor(
    private readonly context: AdapterContext,
    private readonly subscriptions: Subscriptions,
  ) {}

  /** Schedules the client for its earliest deadline. */
  schedule(client: Client): void {
    const { timers } = this.context;
    if (client.phase !== 'in') return timers.schedule(client, timers.now + STALE_SECONDS);
    let first = client.nextPing - timers.now;
    for (const term of expirablesOf(client)) first = Math.min(first, this.secondsLeft(term));
    timers.schedule(client, timers.now + first);
  }

  private secondsLeft({ expireAt, refreshes }: Expirable): number {
    return Math.ceil(expireAt + (refreshes ? GRACE_SECONDS : 0) - this.context.unixTime());
  }

  tick(client: Client, second: number): void {
    if (client.isClosing) return;
    if (client.phase !== 'in') return client.end(DISCONNECTS.stale);
    if (second >= client.nextPing) {
      // For WebSocket clients, the listener's idle timeout detects a missing pong.
      if (client.session !== '' && !client.hasResponded) return client.end(DISCONNECTS.noPong);
      client.ping();
      client.nextPing = second + this.context.pingSeconds;
    }
    for (const term of expirablesOf(client)) {
      if (this.secondsLeft(term) > 0) continue;
      if (term === client) this.endConnection(client);
      else this.endSubscription(client, (term as { channel: string } & Expirable).channel, term);
    }
    this.schedule(client);
  }

  private endConnection(client: Client): void {
    if (client.refreshes) return client.end(DISCONNECTS.expired);
    this.renew(client, client, 'on_refresh', {}, () => client.end(DISCONNECTS.expired));
  }

  private endSubscription(client: Client, channel: string, subscription: Expirable): void {
    const end = (): void => {
      if (client.subscriptions.get(channel) === subscription)
        this.subscriptions.take(client, channel, UNSUBSCRIBES.expired);
    };
    if (subscription.refreshes) end();
    else this.renew(client, subscription, 'on_sub_refresh', { channel }, end);
  }

  /** Asks the script for a new expiry time. The script gets the same grace period as a client. */
  private renew(client: Client, term: Expirable, callback: string, request: object, otherwise: () => void): void {
    term.refreshes = true;
    client.callHook(callback, { args: [{ ...request, ...client.identity }] }, (decision) => {
      if (client.phase !== 'in') return;
      term.refreshes = false;
      if (!decision?.yes || decision.expireAt === undefined) return otherwise();
      // This callback replaces a new token, so its result may outlast the last one.
      const until = decision.expireAt;
      if (until !== 0 && until <= this.context.unixTime()) return otherwise();
      const info = decision.data('info');
      // No command can carry the error. The client receives it when it subscribes again with that info.
      if (newInfoError(this.context, client, term, info) !== null) return otherwise();
      term.expireAt = until;
      setInfo(this.context.mesh, client, term, info);
      this.schedule(client);
    });
  }
}

/** Returns the connection and the subscriptions that have an expiry time. */
function expirablesOf(client: Client): Expirable[] {
  const terms: Expirable[] = client.expireAt > 0 ? [client] : [];
  if (client.hasExpiring) for (const one of client.subscriptions.values()) if (one.expireAt > 0) terms.push(one);
  return terms;
}
