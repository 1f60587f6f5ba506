/** Authorizes subscriptions: first the subscription token, then the channel rules, then `on_subscribe`. */
import { Rejected } from '../../jwt/verification-key.js';
import type { Client } from './client.js';
import { ERRORS, type ErrorCode } from './codes.js';
import type { AdapterContext } from './context.js';
import type { Socket } from './deps.js';
import { type Grant, PLAIN } from './grant.js';
import { type Deny, no } from './hook-result.js';
import { readOverride } from './override.js';
import { rejection } from './refresh.js';
import type { SubscribeRequest } from './wire/frames.js';

/** The client whose request is being authorized. */
export type Asker = Pick<Client, 'holder' | 'isOver' | 'identity' | 'ask'> & { readonly socket: Socket };
type Wanted = Pick<SubscribeRequest, 'channel' | 'token' | 'data'>;
type Done = (grant: Grant | Deny) => void;

/**
 * Authorizes several channels and reports the grants and the first denial. Channels are checked one at a time, because
 * a script limits the pending callbacks of one client. The loop keeps synchronous results from growing the stack.
 */
export function maySubscribeTo(
  parts: AdapterContext,
  client: Asker,
  wanted: readonly Wanted[],
  done: (grants: ReadonlyMap<string, Grant>, refused: Deny | null) => void,
): void {
  const grants = new Map<string, Grant>();
  let refused: Deny | null = null;
  let next = 0;
  let isAsking = false;
  const askOn = (): void => {
    isAsking = true;
    for (let asked = next; asked === next && next < wanted.length && !client.isOver; asked++) {
      const { channel } = wanted[next];
      authorizeSubscribe(parts, client, wanted[next], (grant) => {
        if ('yes' in grant) refused ??= grant;
        else grants.set(channel, grant);
        next++;
        if (!isAsking) askOn();
      });
    }
    isAsking = false;
    if (next === wanted.length && !client.isOver) done(grants, refused);
  };
  askOn();
}

/** Returns the error for a publish that the listener's rules deny, or null if the script may decide. */
export function publishError({ tokens }: AdapterContext, { user, socket }: Client, channel: string): ErrorCode | null {
  if (tokens.allows('publish', channel, user) === false) return ERRORS.permissionDenied;
  return tokens.access.exceedsRate(user, socket.id) ? ERRORS.tooManyRequests : null;
}

/** Calls `done` once, possibly synchronously. */
export function authorizeSubscribe(parts: AdapterContext, client: Asker, request: Wanted, done: Done): void {
  const { channel, token } = request;
  if (token === '' || !parts.tokens.verifiesSubscriptions) return ask(parts, client, request, null, done);
  parts.tokens.subscribe(token, channel, client.holder, client.socket).then((granted) => {
    if (client.isOver) return done(no(ERRORS.internal));
    if (!(granted instanceof Rejected)) ask(parts, client, request, granted, done);
    else if (granted.why !== 'wrong') done(rejection(granted));
    else done(no(ERRORS.permissionDenied, `${ERRORS.permissionDenied.message}: ${granted.error}`));
  });
}

function ask(
  { open, tokens }: AdapterContext,
  client: Asker,
  { channel, token, data }: Wanted,
  granted: Grant | null,
  done: Done,
): void {
  // A subscription token is an explicit grant from the backend, so the channel rules do not apply to it.
  const allowed =
    granted === null ? tokens.allows('subscribe', channel, client.identity.user) : !tokens.access.isSuspended();
  if (allowed === false) return done(no(ERRORS.permissionDenied));
  const asked = { ...client.identity, channel, token, data: data?.data, granted: granted !== null };
  client.ask('on_subscribe', { args: [asked] }, (ruling) => {
    if (ruling === null) return done(granted ?? (open || allowed ? PLAIN : no(ERRORS.permissionDenied)));
    if (!ruling.yes) return done(ruling);
    const { info, data, expireAt } = granted ?? PLAIN;
    done({
      info: ruling.data('info') ?? info,
      data: ruling.data('data') ?? data,
      expireAt: ruling.number('expire_at') ?? expireAt,
      override: readOverride(ruling.json('override')) ?? granted?.override,
    });
  });
}
