/**
 * The presence watches of one WebSocket API connection. The response to `presence.follow` holds the member list, and
 * later changes are sent as events.
 */
import type { Cancel } from '../../core/ports.js';
import { convertOnce } from '../../core/util/shared-value.js';
import { MeshError } from '../../errors.js';
import type { Backplane } from '../backplane.js';
import { memberListOf, memberOf, presenceError } from '../handlers/reading.js';
import type { EventOf, ResultOf } from '../methods/table.js';

const MAX_WATCHES = 1000;

type Fail = (error: MeshError) => void;

interface Follow {
  cancel: Cancel;
  /** Fails the `presence.follow` call. Null once the response has been sent. */
  fail: Fail | null;
}

export class PresenceWatches {
  private readonly follows = new Map<string, Follow>();

  constructor(
    private readonly backplane: Pick<Backplane, 'followPresence'>,
    private readonly write: (event: EventOf<'presence.change'>) => void,
  ) {}

  follow(channel: string, done: (list: ResultOf<'presence.follow'>) => void, fail: Fail): void {
    if (this.follows.size >= MAX_WATCHES && !this.follows.has(channel))
      return fail(
        new MeshError('overloaded', `a connection can follow the presence of at most ${MAX_WATCHES} channels`),
      );
    this.end(channel);
    const follow: Follow = { cancel: () => {}, fail };
    this.follows.set(channel, follow);
    follow.cancel = this.backplane.followPresence(
      channel,
      (change) =>
        this.write({ channel, event: change.event, ...memberOf(change), clients: change.clients, users: change.users }),
      (outcome) => {
        follow.fail = null;
        if (outcome.ok) return done(convertOnce(outcome, memberListOf));
        this.follows.delete(channel);
        fail(presenceError(channel, outcome.reason));
      },
    );
  }

  /** Ends a watch. A pending watch gets an error response, because later calls on the connection wait for it. */
  end(name: string): void {
    const follow = this.follows.get(name);
    if (follow === undefined) return;
    this.follows.delete(name);
    follow.cancel();
    follow.fail?.(new MeshError('not_ready', `presence.follow for ${name} was canceled`));
  }

  close(): void {
    for (const name of this.follows.keys()) this.end(name);
  }
}
