/**
 * The presence watches of one WebSocket API connection. The response to `presence.follow` holds the member list, and
 * later changes are sent as events.
 */
import { validateChannelName } from '../../core/channel-name.js';
import type { Cancel } from '../../core/ports.js';
import { MeshError } from '../../errors.js';
import type { Backplane } from '../backplane.js';
import { SUCCESS } from '../envelope.js';
import { changeJson, presenceJson } from '../message-json.js';
import type { JsonCallback } from '../methods.js';
import { invalid, presenceError } from '../operations.js';

const MAX_WATCHES = 1000;

interface Follow {
  cancel: Cancel;
  /** Responds to the `presence.follow` call. Null once the response has been sent. */
  respond: JsonCallback | null;
}

export class PresenceWatches {
  private readonly follows = new Map<string, Follow>();

  constructor(
    private readonly backplane: Pick<Backplane, 'followPresence'>,
    private readonly write: (event: string) => void,
  ) {}

  follow(channel: unknown, respond: JsonCallback): void {
    const problem = validateChannelName(channel);
    if (problem !== null) return respond(invalid(problem), '');
    const name = channel as string;
    if (this.follows.size >= MAX_WATCHES && !this.follows.has(name))
      return respond(
        new MeshError('overloaded', `a connection can follow the presence of at most ${MAX_WATCHES} channels`),
        '',
      );
    this.end(name);
    const follow: Follow = { cancel: () => {}, respond };
    this.follows.set(name, follow);
    follow.cancel = this.backplane.followPresence(
      name,
      (change) => this.write(changeJson(name, change)),
      (outcome) => {
        follow.respond = null;
        if (outcome.ok) return respond(null, presenceJson(outcome));
        this.follows.delete(name);
        respond(presenceError(name, outcome.reason), '');
      },
    );
  }

  /** Stops watching a channel. Succeeds even if the channel is not being watched. */
  unfollow(channel: unknown, respond: JsonCallback): void {
    const problem = validateChannelName(channel);
    if (problem !== null) return respond(invalid(problem), '');
    this.end(channel as string);
    respond(null, SUCCESS);
  }

  /** Ends a watch. A pending watch gets an error response, because later calls on the connection wait for it. */
  private end(name: string): void {
    const follow = this.follows.get(name);
    if (follow === undefined) return;
    this.follows.delete(name);
    follow.cancel();
    follow.respond?.(new MeshError('not_ready', `presence.follow for ${name} was canceled`), '');
  }

  close(): void {
    for (const name of this.follows.keys()) this.end(name);
  }
}
