/**
 * Handles the connect command: verifies the token, calls `on_connect`, and subscribes to the channels that they name.
 */
import { validateChannelName } from '../../core/channel-name.js';
import type { SubscribeOutcome } from '../../core/message.js';
import { Rejected } from '../../jwt/verification-key.js';
import { maySubscribeTo } from './authorize.js';
import type { Client } from './client.js';
import { DISCONNECTS, ERRORS } from './codes.js';
import type { AdapterContext } from './context.js';
import { type Grant, grantsOf, hasExpired, metaOf } from './grant.js';
import { type Allow, type Deny, no } from './hook-result.js';
import { infoText } from './presence.js';
import { rejection } from './refresh.js';
import type { Subscriptions } from './subscriptions.js';
import type { ConnectClaims } from './tokens.js';
import type { ConnectRequest } from './wire/frames.js';
import { sinceOf } from './wire/publication.js';

/** A connect command in progress. */
interface Applicant {
  readonly client: Client;
  /** The command ID. */
  readonly id: number;
  readonly request: ConnectRequest;
  readonly claims: ConnectClaims | null;
  /** Unblocks the client's next command. */
  readonly go: () => void;
}

export class ConnectHandler {
  constructor(
    private readonly parts: AdapterContext,
    private readonly subscriptions: Subscriptions,
  ) {}

  begin(client: Client, id: number, request: ConnectRequest): void {
    if (client.phase !== 'new') return client.refuse('already connected');
    client.phase = 'connecting';
    const applicant = { client, id, request, claims: null, go: client.hold() };
    const { tokens } = this.parts;
    if (tokens.none || (request.token === '' && tokens.optional)) return this.ask(applicant);
    if (request.token === '') {
      tokens.reportMissing(client.socket);
      return client.end({ ...DISCONNECTS.badRequest, reason: `${DISCONNECTS.badRequest.reason}: a token is needed` });
    }
    tokens.connect(request.token, client.socket).then((claims) => {
      if (client.phase === 'gone') return;
      if (claims instanceof Rejected) this.refuse(applicant, rejection(claims));
      else this.ask({ ...applicant, claims });
    });
  }

  private ask(applicant: Applicant): void {
    const { client, request, claims } = applicant;
    client.tokenUser = claims?.user ?? null;
    client.user = client.tokenUser ?? '';
    client.info = claims?.info ?? null;
    client.expireAt = claims?.expireAt ?? 0;
    client.refreshes = claims !== null && client.format.speaks && !this.parts.hasRefreshProxy();
    if (claims !== null && claims.subs.size > 0) client.tokenChannels = [...claims.subs.keys()];
    const { token, data, name, version, headers: client_headers } = request;
    const asked = {
      ...client.identity,
      token,
      data: data?.data,
      name,
      version,
      client_headers,
      channels: Object.keys(request.subs),
      transport: client.transport,
      protocol: client.format.binary ? 'protobuf' : 'json',
      claims: claims?.all,
      meta: metaOf(claims?.all),
    };
    client.ask('on_connect', { args: [client.socket.id, asked], headers: client.headers }, (ruling) => {
      if (ruling !== null && !ruling.yes) return this.refuse(applicant, ruling);
      // The script accepted the client, so it must get `on_disconnect` even if the client has already disconnected.
      this.parts.script.letIn(client.socket);
      if (client.phase !== 'gone') this.letIn(applicant, ruling);
    });
  }

  private letIn(applicant: Applicant, yes: Allow | null): void {
    const { client, request, claims } = applicant;
    client.user = yes?.text('user') ?? client.user;
    client.info = yes?.data('info') ?? client.info;
    client.socket.info = infoText(client.info, null);
    client.expireAt = yes?.number('expire_at') ?? client.expireAt;
    if (hasExpired(client.expireAt, this.parts.unixTime())) return this.refuse(applicant, no(ERRORS.expired));
    const channels = new Map<string, Grant>([...(claims?.subs ?? []), ...grantsOf(yes?.json('channels'))]);
    this.addWanted(client, request, channels, () => this.join(applicant, yes, channels));
  }

  /**
   * Adds the channels in the request's `subs`. Unidirectional clients list their subscriptions there, and reconnecting
   * clients list their earlier server-side subscriptions. Unauthorized channels are skipped.
   */
  private addWanted(client: Client, { subs }: ConnectRequest, channels: Map<string, Grant>, then: () => void): void {
    const wanted = Object.entries(subs)
      .filter(([channel]) => !channels.has(channel) && validateChannelName(channel) === null)
      .map(([channel, sub]) => ({ ...sub, channel }));
    maySubscribeTo(this.parts, client, wanted, (grants) => {
      for (const [channel, grant] of grants)
        if (!hasExpired(grant.expireAt, this.parts.unixTime())) channels.set(channel, grant);
      then();
    });
  }

  /** Subscribes to the channels and then completes the connect. */
  private join(applicant: Applicant, yes: Allow | null, channels: ReadonlyMap<string, Grant>): void {
    const { client, request } = applicant;
    let open = channels.size;
    let problem: Deny | null = null;
    const subscribed = (outcome: SubscribeOutcome): void => {
      if (!outcome.ok) problem ??= PROBLEMS[outcome.reason] ?? no(ERRORS.internal);
      if (--open > 0 || client.phase === 'gone') return;
      if (problem === null) this.enter(applicant, yes);
      else this.refuse(applicant, problem);
    };
    if (open === 0) this.enter(applicant, yes);
    for (const [channel, grant] of channels) {
      const before = request.subs[channel];
      const since = before?.recover ? sinceOf(before) : undefined;
      this.subscriptions.add(client, channel, subscribed, {
        grant,
        since,
        presence: before?.join_leave,
        request: before,
      });
    }
  }

  private enter({ client, id, go }: Applicant, yes: Allow | null): void {
    const { agenda, random, pingSeconds, version } = this.parts;
    client.phase = 'in';
    client.headers = [];
    const first = [...client.first].map(([channel, enter]) => ({ channel, ...enter() }));
    const subs = first.flatMap(({ channel, joined }) =>
      'result' in joined ? [[channel, joined.result] as const] : [],
    );
    const result = {
      client: client.socket.id,
      version,
      ...this.subscriptions.termOf(client),
      data: yes?.data('data') ?? undefined,
      subs: subs.length > 0 ? Object.fromEntries(subs) : undefined,
      ping: pingSeconds,
      pong: client.format.speaks || undefined,
      session: client.session || undefined,
    };
    client.reply(
      id,
      'connect',
      result,
      subs.some(([, { publications }]) => publications !== undefined),
    );
    // Jitter spreads the pings of clients that connected at the same time.
    client.nextPing = agenda.now + Math.ceil((pingSeconds * (1 + random.fraction())) / 2);
    client.first.clear();
    for (const { after } of first) after();
    this.parts.plan(client);
    go();
  }

  /** Rejects the connect. After an error reply the client should disconnect; otherwise it is closed as stale. */
  private refuse({ client, id, go }: Applicant, why: Deny): void {
    client.phase = 'refused';
    this.subscriptions.takeAll(client);
    client.deny(id, why);
    go();
  }
}

const PROBLEMS: Readonly<Record<string, Deny>> = {
  limit: no(DISCONNECTS.channelLimit),
  node_limit: no(DISCONNECTS.channelLimit),
  pattern_limit: no(ERRORS.unknownChannel),
};
