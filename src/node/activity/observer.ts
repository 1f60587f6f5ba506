/** Receives the listeners' reports about clients, and passes them to the refusal log, the records and running traces. */

import { isInternalChannel } from '../../core/channels/internal-names.js';
import type { ClientIdentity, ClientObserver, Disconnect, ObservedClient } from '../../core/clients/client-observer.js';
import type { Refusal } from '../../core/clients/client-refusal.js';
import type { Message } from '../../core/message/message.js';
import type { Meter } from '../../core/ports.js';
import { recordTime } from '../../runtime/record-time.js';
import { hostOf } from '../settings/advertise.js';
import { safeText } from './client-text.js';
import { summarizeMiss } from './publish-summary.js';
import { RefusalLog } from './refusal-log.js';
import { MAX_REFUSED_NAME_LENGTH, type Records } from './timeline/records.js';
import type { Tracer } from './tracer.js';
import { describeDisconnect, detailsOf, type Explanation, POSSIBLY_UNRELATED } from './wording.js';

export class NodeObserver implements ClientObserver {
  readonly refusals = new RefusalLog();
  tracer: Tracer | null = null;
  /** The clients that have had a refusal. */
  private readonly explained = new WeakSet<ClientIdentity>();
  /** The latest message that `on_publish` has not formatted. */
  private lastMiss: { readonly message: Message; readonly miss: 'skipped' | 'failed' } | null = null;

  constructor(
    private readonly meter: Meter,
    readonly records: Records,
    private readonly channelsOf: (client: ObservedClient) => readonly string[],
  ) {}

  refused(client: ClientIdentity, { action, reason, text, channel = '', user = client.user }: Refusal): void {
    // A script turns a client away after its token or one of its channels was refused. Only that cause is recorded.
    if (action === 'connect' && this.explained.has(client)) return;
    this.explained.add(client);
    this.meter.count('refusals_total', 1, reason);
    // The internal name of a pattern starts with a space (core/channels/pattern.ts).
    const refusal = {
      action,
      reason,
      text: safeText(text),
      channel: safeText(channel.trimStart()),
      user: safeText(user),
    };
    this.refusals.add(client, refusal);
    // Centrifugo's server API reports its failures here. They belong to no connection.
    const isBackend = client.id === '' && user === '' && action === 'publish';
    const prefix = isBackend && channel === '' ? POSSIBLY_UNRELATED : '';
    const explanation = { reason, text: `${prefix}${action} refused: ${refusal.text}` };
    this.records.addFailure(recordTime(), {
      source: isBackend ? 'backend' : 'client',
      action,
      client: client.id,
      user,
      host: hostOf(client.remoteAddress),
      channel: refusal.channel,
      fullName: channel.trimStart().slice(0, MAX_REFUSED_NAME_LENGTH),
      ...explanation,
    });
    if (isBackend) this.tracer?.refusedCall(channel, explanation);
    else this.tracer?.refused({ id: client.id, remoteAddress: client.remoteAddress, user }, channel, explanation);
  }

  disconnected(client: ObservedClient, disconnect: Disconnect): void {
    const { cause, channels } = disconnect;
    this.meter.count('disconnects_total', 1, cause);
    // Health checks and port scans must not overwrite the records of users.
    if (client.user !== '' || channels !== '') this.record(client, describeDisconnect(client, disconnect), channels);
  }

  loggedOut(client: ObservedClient): void {
    const channels = this.channelsOf(client)
      .map((name) => (isInternalChannel(name) ? '' : `${name}\n`))
      .join('');
    this.record(client, { reason: 'server', text: 'logged out or changed to another user' }, channels);
  }

  notFormatted(message: Message, miss: 'skipped' | 'failed'): void {
    this.lastMiss = { message, miss };
  }

  /** Records only the misses of live messages, because one client's replay would overwrite the channel's publishes. */
  deliveredLive(message: Message): void {
    if (this.lastMiss?.message === message)
      this.records.addPublish(recordTime(), message.channel, summarizeMiss(message, this.lastMiss.miss));
    this.lastMiss = null;
  }

  private record(client: ObservedClient, { reason, text }: Explanation, channels: string): void {
    const { id, user, loginAt } = client;
    const { protocol, address, clientName } = detailsOf(client);
    const closed = { client: id, user, loginAt, protocol, address, clientName, reason, text, channels };
    this.records.addConnection(recordTime(), closed);
  }
}
