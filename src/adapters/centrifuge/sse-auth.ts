/**
 * Authorizes `GET /sse` on a Centrifugo listener with the same tokens and callbacks as a subscribe, and closes the
 * stream when the grant expires. The client then reconnects and is authorized again. The gateway serves the stream
 * itself.
 */
import { Rejected } from '../../jwt/verification-key.js';
import { type Asker, maySubscribeTo } from './authorize.js';
import { DISCONNECTS, ERRORS, errorOf, FIRST_END } from './codes.js';
import type { AdapterContext } from './context.js';
import type { Socket } from './deps.js';
import { grantsOf, hasExpired, metaOf } from './grant.js';
import { type Asked, callHook, type Deny, type HookResult, no } from './hook-result.js';
import { infoText } from './presence.js';
import { rejection } from './refresh.js';
import type { TimerEntry } from './timer-wheel.js';
import type { ConnectClaims } from './tokens.js';
import type { Request } from './wire/transports.js';

type Verdict = { readonly accept: true } | { readonly accept: false; readonly status: number; readonly body: string };

const UNAUTHORIZED: ReadonlySet<number> = new Set([
  DISCONNECTS.invalidToken.code,
  ERRORS.unauthorized.code,
  ERRORS.tokenExpired.code,
  ERRORS.expired.code,
]);

/**
 * Maximum interval between expiry checks, so that the timer wheel does not retain a closed client until its token
 * expires.
 */
const LOOK_SECONDS = 60;

class EventClient implements Asker, TimerEntry {
  due = 0;
  readonly isOver = false;
  private expireAt = Number.POSITIVE_INFINITY;

  constructor(
    readonly socket: Socket,
    private readonly parts: AdapterContext,
  ) {}

  get holder(): string {
    return this.socket.user;
  }
  get identity(): Asker['identity'] {
    return { user: this.socket.user, remote_addr: this.socket.remoteAddress };
  }
  ask(callback: string, asked: Asked, done: (ruling: HookResult | null) => void): void {
    callHook(this.parts.script, this.socket, callback, asked, done);
  }

  endAt(expireAt: number): void {
    this.expireAt = expireAt;
    const { agenda, unixTime } = this.parts;
    agenda.list(this, agenda.now + Math.min(LOOK_SECONDS, Math.ceil(expireAt - unixTime())));
  }

  tick(): void {
    if (!this.socket.isOpen) return;
    if (this.expireAt > this.parts.unixTime()) this.endAt(this.expireAt);
    else this.socket.close(DISCONNECTS.expired.code, DISCONNECTS.expired.reason);
  }
}

export class SseAuthorizer {
  constructor(private readonly parts: AdapterContext) {}

  /** Calls `done` once, possibly synchronously. */
  begin(socket: Socket, request: Request, channels: readonly string[], done: (verdict: Verdict) => void): void {
    const { script, tokens } = this.parts;
    const client = new EventClient(socket, this.parts);
    const decide = (why: Deny | null, expireAt = Number.POSITIVE_INFINITY): void => {
      done(why === null ? { accept: true } : { accept: false, ...answerOf(why) });
      // The client was refused or disconnected during authorization. The gateway will not report its close to the
      // script.
      if (!socket.isOpen) script.closed(socket, null);
      else if (Number.isFinite(expireAt)) client.endAt(expireAt);
    };
    script.begin(socket);
    const token = tokenOf(request);
    if (tokens.none || (token === '' && tokens.optional)) return this.ask(client, request, null, channels, decide);
    if (token === '') return decide(no(ERRORS.unauthorized, tokens.reportMissing(socket).error));
    tokens.connect(token, socket).then((claims) => {
      if (claims instanceof Rejected) decide(rejection(claims));
      else this.ask(client, request, claims, channels, decide);
    });
  }

  private ask(
    client: EventClient,
    request: Request,
    claims: ConnectClaims | null,
    channels: readonly string[],
    decide: (why: Deny | null, expireAt?: number) => void,
  ): void {
    const { socket } = client;
    socket.user = claims?.user ?? '';
    const connection = {
      name: 'sse',
      transport: 'event_source',
      protocol: 'json',
      channels,
      meta: metaOf(claims?.all),
    };
    const asked = { ...client.identity, ...connection, token: tokenOf(request), claims: claims?.all };
    client.ask('on_connect', { args: [socket.id, asked], headers: request.headers }, (ruling) => {
      if (ruling !== null && !ruling.yes) return decide(ruling);
      this.parts.script.letIn(socket);
      socket.user = ruling?.text('user') ?? socket.user;
      socket.info = infoText(ruling?.data('info') ?? claims?.info ?? null, null);
      const known = new Map([...(claims?.subs ?? []), ...grantsOf(ruling?.json('channels'))]);
      const wanted = channels.filter((channel) => !known.has(channel));
      const asking = wanted.map((channel) => ({ channel, token: '', data: null }));
      maySubscribeTo(this.parts, client, asking, (grants, refused) => {
        if (refused !== null) return decide(refused);
        const ends = channels.map((channel) => (known.get(channel) ?? grants.get(channel))?.expireAt ?? 0);
        ends.push(ruling?.number('expire_at') ?? claims?.expireAt ?? 0);
        if (ends.some((end) => hasExpired(end, this.parts.unixTime()))) return decide(no(ERRORS.expired));
        decide(null, Math.min(...ends.filter((end) => end > 0)));
      });
    });
  }
}

/** Returns the token from the query string, which browsers must use, or from the Authorization header. */
function tokenOf({ requestUri, headers }: Request): string {
  const inUrl = new URLSearchParams(requestUri.split('?')[1] ?? '').get('token');
  const header = headers.find(([name]) => name === 'authorization')?.[1] ?? '';
  return inUrl ?? /^bearer +(\S+)$/i.exec(header)?.[1] ?? '';
}

/**
 * Converts a denial to an HTTP response. EventSource reconnects after a closed stream, but never after an error status.
 */
function answerOf({ code, reason, kind }: Deny): { readonly status: number; readonly body: string } {
  const { message } = code < FIRST_END ? errorOf(code, reason) : { message: reason ?? 'refused' };
  const isTemporary = kind === 'temporary' || code === ERRORS.internal.code;
  return { status: UNAUTHORIZED.has(code) ? 401 : isTemporary ? 503 : 403, body: `${message}\n` };
}
